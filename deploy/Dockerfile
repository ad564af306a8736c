# An image for every machine of a cluster: the environment of crossfade, without a project, which lies on a volume.
#   docker build --file deploy/Dockerfile --tag crossfade .
#   docker build --file deploy/Dockerfile --tag crossfade:cuda --build-arg TORCH=cu130 .
FROM python:3.11-slim

# DVC needs git, and KubeRay asks for the state of its machines with wget. The user's id is the one that
# `securityContext` in deploy/kubernetes-pool.json names.
RUN apt-get update \
 && apt-get install --yes --no-install-recommends git wget \
 && rm -rf /var/lib/apt/lists/* \
 && git config --system --add safe.directory '*' \
 && useradd --uid 1000 --create-home crossfade \
 && install --directory --owner=crossfade /project

# The build of PyTorch: cpu, cu126, cu128 or cu130. The last one for CUDA 12.8 is 2.11, which the pins exclude.
ARG TORCH=cpu
COPY . /build
RUN pip install --no-cache-dir uv \
 && if [ "$TORCH" = cu128 ]; then sed -i -E '/^(torch|torchvision|setuptools)==/d' /build/constraints.txt; fi \
 && uv pip install --system --no-cache --torch-backend "$TORCH" --constraint /build/constraints.txt \
    '/build[onnx,pipeline,ray,servers]' \
 && rm -rf /build

USER crossfade
WORKDIR /project
CMD ["crossfade", "--help"]
