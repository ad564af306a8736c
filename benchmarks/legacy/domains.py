from benchmarks.legacy.forward import domains, forward

if __name__ == "__main__":
    raise SystemExit(forward(domains))
