"""Tests of the comparison itself, which need no server: `python3 -m unittest discover -s tests/compat/tests -t tests/compat`."""
