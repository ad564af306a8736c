from benchmarks.legacy.forward import forward, next_week

if __name__ == "__main__":
    raise SystemExit(forward(next_week))
