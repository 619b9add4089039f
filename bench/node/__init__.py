"""The modules of bench/compare-node."""
