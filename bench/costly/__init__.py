"""The parts of bench/compare-requests."""
