// x509 FIRST_SEED COUNT prints arrangements of certificates with Go's verdicts, as JSON lines.
// An arrangement is a valid chain and its CA file, changed by a few random twists.
package main

import (
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/rand"
	"os"
	"slices"
	"strconv"
	"time"
)

const day = 24 * time.Hour

// The probe reads the real clock, so dates are days away from today.
var now = time.Now().UTC().Truncate(day)

type arrangement struct {
	*rand.Rand `json:"-"`
	leaf       *certificate
	cas        []*certificate // all that were made
	presented  []*certificate // after the leaf
	trusted    []*certificate
	filler     string // stands before each certificate of the CA file

	Seed     int64
	Twists   []string
	OfClient bool
	InMemory bool // the CA file is read as a kubeconfig's, and not as the store's
	Bundle   []byte
	Chain    [][]byte
	Hosts    [][]byte
	Dialed   []byte // if not null, the verdict includes this host

	Refusal string // empty if Go accepts the chain
	Matches []bool // for each host; null if Go cannot parse the leaf
}

func pick[T any](a *arrangement, choices ...T) T { return choices[a.Intn(len(choices))] }

func (a *arrangement) oneIn(n int) bool { return a.Intn(n) == 0 }

// some joins one to three values.
func (a *arrangement) some(value func() []byte) (joined []byte) {
	for range pick(a, 1, 1, 2, 3) {
		joined = append(joined, value()...)
	}
	return joined
}

func (c *certificate) setKey(k *key) {
	c.key = k
	c.extensions[subjectKeyID] = der(k.id())
}

// Without an issuer, the certificate signs itself.
func (a *arrangement) issue(common string, issuer *certificate) *certificate {
	c := &certificate{version: 3, serial: a.Int63(), subject: name{asn1.TagUTF8String, common},
		from: -30 * day, until: 30 * day, extensions: map[string][]byte{}, issuer: issuer,
		namesKeyID: !a.oneIn(3), namesSerial: a.oneIn(3), hash: crypto.SHA256}
	c.setKey(pick(a, fastKeys...))
	if issuer == nil {
		c.issuer = c
	}
	return c
}

func (a *arrangement) newCA(issuer *certificate) *certificate {
	c := a.issue(fmt.Sprint("ca ", len(a.cas)), issuer)
	c.extensions[basicConstraints] = sequence(der(true))
	c.extensions[keyUsage] = pick(a, nil, bits(signCertificates))
	a.cas = append(a.cas, c)
	return c
}

func arrange(seed int64) *arrangement {
	a := &arrangement{Rand: rand.New(rand.NewSource(seed)), Seed: seed}
	a.OfClient, a.InMemory = a.oneIn(2), a.oneIn(2)
	ca := a.newCA(nil)
	a.trusted = []*certificate{ca}
	for range pick(a, 0, 0, 1, 1, 2) {
		ca = a.newCA(ca)
		a.presented = slices.Insert(a.presented, 0, ca)
	}
	a.leaf = a.issue(pick(a, "leaf", "m1.store", "other.example"), ca)
	a.leaf.extensions[extendedUsage] = pick(a, nil, sequence(oid(serverAuth), oid(clientAuth)))
	a.leaf.extensions[altNames] = sequence(a.some(a.altName))
	a.apply(shapes, pick(a, 0, 1, 1, 2, 3))
	a.apply(details, pick(a, 1, 2, 2, 3))
	if a.oneIn(20) {
		a.apply(strictnesses, 1)
	}

	for _, i := range a.Perm(len(a.trusted)) {
		block := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.trusted[i].encode()})
		a.Bundle = slices.Concat(a.Bundle, []byte(a.filler), block)
	}
	a.Chain = [][]byte{a.leaf.encode()}
	for _, i := range a.Perm(len(a.presented)) {
		a.Chain = append(a.Chain, a.presented[i].encode())
	}
	for range 8 {
		a.Hosts = append(a.Hosts, []byte(a.host()))
	}
	return a
}

// verify uses crypto/x509 as crypto/tls does.
func (a *arrangement) verify() error {
	leaf, err := x509.ParseCertificate(a.Chain[0])
	if err != nil {
		return err
	}
	for _, host := range a.Hosts {
		a.Matches = append(a.Matches, leaf.VerifyHostname(string(host)) == nil)
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(a.Bundle)
	for _, encoded := range a.Chain[1:] {
		intermediate, err := x509.ParseCertificate(encoded)
		if err != nil {
			return err
		}
		options.Intermediates.AddCert(intermediate)
	}
	if a.OfClient {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	if !a.OfClient && a.oneIn(2) {
		options.DNSName = a.hostToDial(leaf)
		a.Dialed = []byte(options.DNSName)
	}
	_, err = leaf.Verify(options)
	return err
}

func main() {
	first := must(strconv.ParseInt(os.Args[1], 10, 64))
	for i := range must(strconv.ParseInt(os.Args[2], 10, 64)) {
		a := arrange(first + i)
		if err := a.verify(); err != nil {
			a.Refusal = err.Error()
		}
		fmt.Printf("%s\n", must(json.Marshal(a)))
	}
}
