"""Gray failures on real processes: the lab that causes them, and the rows of compare-faults."""
