// Command raft writes random scripts with the traces that etcd's raft library gives for them.
// tests/raft/core/test_vectors.c replays them on Pintle's core.
//
//	raft DIR FIRST_SEED COUNT
package main

import (
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/rafttest"
)

const stepsPerScript = 250

// The library's test environment cannot store a snapshot together with entries. The node is then
// left with an unfinished Ready, and would panic at its next one.
const environmentGivesUp = "snapshot and entries at the same time"

var (
	unknownSender = regexp.MustCompile(`(\d)->(\d) .*\s+raft: cannot step as peer not found`)
	// One warning quotes a message in protobuf's text format, whose spacing is unstable by design.
	quotedMessage = regexp.MustCompile(`(not in the ConfState) [^;]*`)
)

// script is a cluster of the library's own test environment, and the record of its commands.
type script struct {
	*rand.Rand
	env   *rafttest.InteractionEnv
	text  strings.Builder
	cut   int // the id of the node whose messages are lost, or 0
	steps int
	ended bool
}

// setElectionTimeout replaces a number that the library draws without a seed and does not export.
func setElectionTimeout(node *raft.RawNode, ticks int) {
	field := reflect.ValueOf(node).Elem().FieldByName("raft").Elem().
		FieldByName("randomizedElectionTimeout")
	*(*int)(field.Addr().UnsafePointer()) = ticks
}

// run executes and records a command. Its input, if it has any, follows on a second line.
func (s *script) run(format string, values ...any) {
	if s.ended {
		return
	}
	text := fmt.Sprintf(format, values...)
	line, input, _ := strings.Cut(text, "\n")
	command, arguments, err := datadriven.ParseLine(line)
	check(err)
	trace := s.env.Handle(&testing.T{},
		datadriven.TestData{Cmd: command, CmdArgs: arguments, Input: input})
	trace = quotedMessage.ReplaceAllString(trace, "$1")
	s.ended = differsOnPurpose(trace) || strings.Contains(trace, environmentGivesUp)
	if !s.ended {
		fmt.Fprintf(&s.text, "%s\n----\n%s\n\n", text, strings.TrimSuffix(trace, "\n"))
	}
}

// differsOnPurpose finds the cases in which Pintle's core deliberately acts unlike the library.
// A script ends before the first of them.
func differsOnPurpose(trace string) bool {
	// After its removal, a Pintle node ignores its own acknowledgements without an error.
	for _, found := range unknownSender.FindAllStringSubmatch(trace, -1) {
		if found[1] == found[2] {
			return true
		}
	}
	// Pintle tries again when the transfer ends, and the library after the next applied entry.
	return strings.Contains(trace, "not initiating automatic transition out of joint")
}

func generate(seed uint64) string {
	s := &script{Rand: rand.New(rand.NewPCG(seed, 0))}
	s.env = rafttest.NewInteractionEnv(&rafttest.InteractionOpts{
		SetRandomizedElectionTimeout: setElectionTimeout,
		OnConfig: func(config *raft.Config) {
			config.Storage = snapshots{config.Storage.(rafttest.Storage), s.env, config.ID}
		},
	})
	defer func() {
		if cause := recover(); cause != nil {
			log.Fatalf("%s\nthe library panics after this script of seed %d: %v", &s.text, seed, cause)
		}
	}()
	s.found()
	for ; s.steps < stepsPerScript && !s.ended; s.steps++ {
		s.step()
	}
	s.run("stabilize")
	for id := range s.env.Nodes {
		s.run("raft-log %d", id+1)
	}
	s.run("raft-state")
	return s.text.String()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: raft DIR FIRST_SEED COUNT")
	}
	first, err := strconv.ParseUint(os.Args[2], 10, 64)
	check(err)
	count, err := strconv.ParseUint(os.Args[3], 10, 64)
	check(err)
	for seed := first; seed < first+count; seed++ {
		path := filepath.Join(os.Args[1], fmt.Sprintf("seed-%d.txt", seed))
		check(os.WriteFile(path, []byte(generate(seed)), 0o644))
	}
}
