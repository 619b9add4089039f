"""What the benchmarks of the Kubernetes layer share."""
