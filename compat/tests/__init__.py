"""Tests of the comparison itself, which need no server: `python3 -m unittest discover -s compat/tests -t compat`."""
