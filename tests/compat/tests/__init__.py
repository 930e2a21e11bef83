"""Tests of the comparison itself, which need no server. `make scripts` runs them."""
