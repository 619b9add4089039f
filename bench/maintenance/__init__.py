"""The modules of bench/housekeeping."""
