from benchmarks.legacy.forward import adapt_labels, forward

if __name__ == "__main__":
    raise SystemExit(forward(adapt_labels))
