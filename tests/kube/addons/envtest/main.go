// Runs a command against a control plane of controller-runtime's envtest, as `pintle-kube sandbox`
// does against its own. KUBEBUILDER_ASSETS names the folder with etcd and kube-apiserver.
//
//	envtest COMMAND [ARGUMENT...]
package main

import (
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

func run(plane *envtest.Environment, words []string) error {
	folder, err := os.MkdirTemp("", "envtest")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	kubeconfig := filepath.Join(folder, "kubeconfig")
	if err := os.WriteFile(kubeconfig, plane.KubeConfig, 0o600); err != nil {
		return err
	}
	command := exec.Command(words[0], words[1:]...)
	command.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	command.Stdin, command.Stdout, command.Stderr = os.Stdin, os.Stdout, os.Stderr
	return command.Run()
}

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: envtest COMMAND [ARGUMENT...]")
	}
	plane := &envtest.Environment{
		ControlPlaneStartTimeout: 3 * time.Minute,
		ControlPlaneStopTimeout:  3 * time.Minute,
	}
	if _, err := plane.Start(); err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(run(plane, os.Args[1:]), plane.Stop()); err != nil {
		log.Fatal(err)
	}
}
