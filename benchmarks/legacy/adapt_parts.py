from benchmarks.legacy.forward import adapt_parts, forward

if __name__ == "__main__":
    raise SystemExit(forward(adapt_parts))
