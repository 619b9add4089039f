"""The parts of bench/compare and bench/plot-growth."""
