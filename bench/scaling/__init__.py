"""The parts of bench/cores."""
