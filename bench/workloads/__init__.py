"""The parts of bench/wide."""
