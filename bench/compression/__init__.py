"""The modules of bench/compare-compression."""
