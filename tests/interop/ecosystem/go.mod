// The modules whose own tests `run` builds. Nothing here imports them, so `go mod tidy` would drop
// them. After a change of a version, run `GOFLAGS=-mod=mod ./run --prepare` to update go.sum.
module interop/ecosystem

go 1.25.0

require (
	github.com/fluxcd/pkg/ssa v0.72.0
	sigs.k8s.io/cli-utils v0.37.2
	sigs.k8s.io/kueue v0.17.8
)
