# An image in which `borealis-node playground test` runs the checkout service. See docs/getting-started/container.md.
ARG BOREALIS_IMAGE=borealis:dev
# Any image with glibc 2.36 or later, such as one based on Debian 12 or Ubuntu 24.04. Alpine does not work.
ARG RUNTIME_IMAGE=python:3.15-slim

FROM $BOREALIS_IMAGE AS borealis

FROM $RUNTIME_IMAGE
COPY --from=borealis /usr/bin/borealis-node /usr/local/bin/
WORKDIR /app
COPY clients/requirements.txt .
RUN python -m pip install --no-cache-dir --requirement requirements.txt
COPY checkout .
