from benchmarks.legacy.forward import adapt, forward

if __name__ == "__main__":
    raise SystemExit(forward(adapt))
