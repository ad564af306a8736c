name: tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  tests:
    runs-on: ubuntu-latest
    # Debian's image lets .ci/run install Chromium, which is a snap on Ubuntu. The crash tests need strace.
    container:
      image: python:3.11-bookworm
      options: --cap-add SYS_PTRACE --shm-size 2g --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: UV_NO_CACHE=1 MAKEFLAGS=TORCH=cpu .ci/run
