from benchmarks.legacy.forward import baselines, forward

if __name__ == "__main__":
    raise SystemExit(forward(baselines))
