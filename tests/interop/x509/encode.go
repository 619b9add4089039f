// Keys and certificates. x509.CreateCertificate refuses to make many of the odd ones, so they are
// encoded here.

package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"maps"
	"math/big"
	"math/rand"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	subjectKeyID      = "2.5.29.14"
	keyUsage          = "2.5.29.15"
	altNames          = "2.5.29.17"
	basicConstraints  = "2.5.29.19"
	nameConstraints   = "2.5.29.30"
	crlPoints         = "2.5.29.31"
	policies          = "2.5.29.32"
	policyMappings    = "2.5.29.33"
	authorityKeyID    = "2.5.29.35"
	policyConstraints = "2.5.29.36"
	extendedUsage     = "2.5.29.37"
	inhibitAnyPolicy  = "2.5.29.54"
	infoAccess        = "1.3.6.1.5.5.7.1.1"
	netscapeType      = "2.16.840.1.113730.1.1"
	serverAuth        = "1.3.6.1.5.5.7.3.1"
	clientAuth        = "1.3.6.1.5.5.7.3.2"
)

// The tags of a GeneralName.
const (
	emailTag     = 0x81
	dnsTag       = 0x82
	directoryTag = 0xa4
	uriTag       = 0x86
	ipTag        = 0x87
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func der(value any) []byte { return must(asn1.Marshal(value)) }

func tagged(tag byte, parts ...[]byte) []byte {
	encoded := der(slices.Concat(parts...))
	encoded[0] = tag
	return encoded
}

func sequence(parts ...[]byte) []byte { return tagged(0x30, parts...) }
func text(tag byte, s string) []byte  { return tagged(tag, []byte(s)) }
func bits(b ...byte) []byte           { return tagged(asn1.TagBitString, []byte{0}, b) }

// pad gives a short element a length that BER allows and DER forbids.
func (c *certificate) pad(part string, encoded []byte) []byte {
	if part != c.padded || encoded[1] >= 0x80 {
		return encoded
	}
	return slices.Concat(encoded[:1], []byte{0x81}, encoded[1:])
}

func oid(dotted string) []byte {
	var id asn1.ObjectIdentifier
	for _, part := range strings.Split(dotted, ".") {
		id = append(id, must(strconv.Atoi(part)))
	}
	return der(id)
}

type key struct {
	crypto.Signer
	info []byte // SubjectPublicKeyInfo
}

func newKey(signer crypto.Signer) *key {
	return &key{signer, must(x509.MarshalPKIXPublicKey(signer.Public()))}
}

func (k *key) id() []byte {
	sum := sha256.Sum256(k.info)
	return sum[:20]
}

func randomBytes(r *rand.Rand, n int) []byte {
	b := make([]byte, n)
	r.Read(b)
	return b
}

func curveKey(r *rand.Rand, curve elliptic.Curve) *key {
	scalar := randomBytes(r, (curve.Params().BitSize+7)/8)
	scalar[0] = 0
	return newKey(must(ecdsa.ParseRawPrivateKey(curve, scalar)))
}

// rsa.GenerateKey would not give the same key twice.
func rsaKey(r *rand.Rand, size int) *key {
	k := &rsa.PrivateKey{PublicKey: rsa.PublicKey{N: big.NewInt(1), E: 65537}}
	totient := big.NewInt(1)
	for len(k.Primes) < 2 {
		b := randomBytes(r, size/16)
		b[0] |= 0xc0
		if p := new(big.Int).SetBytes(b); p.ProbablyPrime(0) {
			k.Primes = append(k.Primes, p)
			k.N.Mul(k.N, p)
			totient.Mul(totient, new(big.Int).Sub(p, big.NewInt(1)))
		}
	}
	k.D = new(big.Int).ModInverse(big.NewInt(int64(k.E)), totient)
	k.Precompute()
	return newKey(k)
}

// All arrangements draw from these keys.
var fastKeys, slowKeys, weakKey = func() (fast, slow []*key, weak *key) {
	r := rand.New(rand.NewSource(1))
	for range 32 {
		fast = append(fast, curveKey(r, elliptic.P256()),
			newKey(ed25519.NewKeyFromSeed(randomBytes(r, ed25519.SeedSize))))
	}
	slow = []*key{rsaKey(r, 2048), rsaKey(r, 2048), curveKey(r, elliptic.P224()),
		curveKey(r, elliptic.P384()), curveKey(r, elliptic.P521())}
	return fast, slow, rsaKey(r, 1024)
}()

type name struct {
	tag    byte
	common string
}

func (n name) encode() []byte {
	return sequence(tagged(0x31, sequence(oid("2.5.4.3"), text(n.tag, n.common))))
}

type certificate struct {
	version     int
	serial      int64
	subject     name
	key         *key
	from, until time.Duration // relative to now
	extensions  map[string][]byte
	critical    string // a further extension that is marked critical
	repeated    string // an extension that occurs twice
	padded      string // an extension, or "serial", whose length has a needless byte

	issuer      *certificate
	issuerName  *name // instead of the issuer's subject
	namesKeyID  bool  // what the authority key identifier has
	namesSerial bool
	hash        crypto.Hash
	saltBytes   int // for RSA-PSS
	forged      bool
}

// The last numbers of the OIDs of a hash, and of signatures with it.
var hashIDs = map[crypto.Hash]struct{ plain, rsa, ecdsa string }{
	crypto.SHA1:   {"", "5", "1"},
	crypto.SHA224: {"4", "14", "3.1"},
	crypto.SHA256: {"1", "11", "3.2"},
	crypto.SHA384: {"2", "12", "3.3"},
	crypto.SHA512: {"3", "13", "3.4"},
}

func (c *certificate) algorithm() ([]byte, crypto.SignerOpts) {
	const pkcs1 = "1.2.840.113549.1.1."
	ids := hashIDs[c.hash]
	switch c.issuer.key.Signer.(type) {
	case ed25519.PrivateKey:
		return sequence(oid("1.3.101.112")), crypto.Hash(0)
	case *ecdsa.PrivateKey:
		return sequence(oid("1.2.840.10045.4." + ids.ecdsa)), c.hash
	}
	if c.saltBytes == 0 || c.hash == crypto.SHA1 {
		return sequence(oid(pkcs1+ids.rsa), asn1.NullBytes), c.hash
	}
	hash := sequence(oid("2.16.840.1.101.3.4.2."+ids.plain), asn1.NullBytes)
	parameters := sequence(tagged(0xa0, hash), tagged(0xa1, sequence(oid(pkcs1+"8"), hash)),
		tagged(0xa2, der(c.saltBytes)))
	return sequence(oid(pkcs1+"10"), parameters), &rsa.PSSOptions{SaltLength: c.saltBytes, Hash: c.hash}
}

func (c *certificate) encodeExtensions() []byte {
	var authority []byte
	if c.namesKeyID {
		authority = tagged(0x80, c.issuer.key.id())
	}
	if c.namesSerial {
		authority = slices.Concat(authority,
			tagged(0xa1, tagged(directoryTag, c.issuer.issuer.subject.encode())),
			tagged(0x82, der(c.issuer.serial)[2:]))
	}
	all := map[string][]byte{}
	if authority != nil {
		all[authorityKeyID] = sequence(authority)
	}
	maps.Copy(all, c.extensions)
	var list []byte
	for _, id := range append(slices.Sorted(maps.Keys(all)), c.repeated) {
		var critical []byte
		if id == c.critical || id == basicConstraints {
			critical = der(true)
		}
		if all[id] != nil {
			list = append(list, sequence(oid(id), critical, der(c.pad(id, all[id])))...)
		}
	}
	return tagged(0xa3, sequence(list))
}

func (c *certificate) encode() []byte {
	var version, extensions []byte
	if c.version > 1 {
		version = tagged(0xa0, der(c.version-1))
	}
	if c.version > 2 {
		extensions = c.encodeExtensions()
	}
	issuer := c.issuer.subject
	if c.issuerName != nil {
		issuer = *c.issuerName
	}
	algorithm, options := c.algorithm()
	body := sequence(version, c.pad("serial", der(c.serial)), algorithm, issuer.encode(),
		sequence(der(now.Add(c.from)), der(now.Add(c.until))), c.subject.encode(), c.key.info, extensions)
	message := body
	if options.HashFunc() != 0 {
		hash := c.hash.New()
		hash.Write(body)
		message = hash.Sum(nil)
	}
	var signature []byte
	if _, salted := options.(*rsa.PSSOptions); salted {
		signature = must(c.issuer.key.Sign(rand.New(rand.NewSource(c.serial)), message, options))
	} else {
		signature = must(c.issuer.key.Sign(nil, message, options))
	}
	if c.forged {
		signature[len(signature)/4] ^= 1
	}
	return sequence(body, algorithm, bits(signature...))
}
