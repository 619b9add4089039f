// The changes that make an arrangement awkward or invalid.

package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/asn1"
	"encoding/pem"
	"maps"
	"slices"
	"strings"
)

// Bits of the key usage.
const (
	signData         = 0x80
	encipherData     = 0x10
	signCertificates = 0x04
)

type twist struct {
	name   string
	weight int
	change func(*arrangement)
}

func (a *arrangement) apply(twists []twist, n int) {
	var weighted []twist
	for _, t := range twists {
		weighted = append(weighted, slices.Repeat([]twist{t}, t.weight)...)
	}
	for range n {
		t := pick(a, weighted...)
		a.Twists = append(a.Twists, t.name)
		t.change(a)
	}
}

func (a *arrangement) anyCA() *certificate  { return pick(a, a.cas...) }
func (a *arrangement) anyOne() *certificate { return pick(a, a.leaf, a.anyCA(), a.anyCA()) }

// reissue makes a certificate with the same name and key, and another serial number.
func (a *arrangement) reissue(old *certificate) *certificate {
	c := *old
	c.serial, c.extensions = a.Int63(), maps.Clone(old.extensions)
	if old.issuer == old {
		c.issuer = &c
	}
	a.cas = append(a.cas, &c)
	return &c
}

// succeed puts c wherever old is, beside it or in its place.
func (a *arrangement) succeed(old, c *certificate, replace bool) {
	for _, list := range []*[]*certificate{&a.trusted, &a.presented} {
		if i := slices.Index(*list, old); i >= 0 && replace {
			(*list)[i] = c
		} else if i >= 0 {
			*list = append(*list, c)
		}
	}
}

func (a *arrangement) crossSign(ca, issuer *certificate) {
	c := a.reissue(ca)
	c.issuer = issuer
	a.presented = append(a.presented, c)
}

// trust adds c to the CA file, or makes it the whole file.
func (a *arrangement) trust(c *certificate) {
	a.trusted = append(pick(a, nil, a.trusted), c)
}

// Which certificates there are, and where.
var shapes = []twist{
	{"renewed CA", 10, func(a *arrangement) {
		old := a.anyCA()
		c := a.reissue(old)
		c.extensions[subjectKeyID] = pick(a, nil, der(c.key.id()), der([]byte("another method")))
		old.until = pick(a, old.until, -3*day)
		a.succeed(old, c, a.oneIn(2))
	}},
	{"CA with another key", 4, func(a *arrangement) {
		old := a.anyCA()
		c := a.reissue(old)
		c.setKey(pick(a, fastKeys...))
		c.extensions[subjectKeyID] = pick(a, nil, der(c.key.id()), der(old.key.id()))
		a.succeed(old, c, a.oneIn(4))
	}},
	{"cross-signed CA", 4, func(a *arrangement) {
		ca, root := a.anyCA(), a.newCA(nil)
		a.crossSign(ca, root)
		if a.oneIn(3) {
			a.crossSign(root, ca)
		}
		if !a.oneIn(3) {
			a.trust(root)
		}
	}},
	{"issuer's name", 3, func(a *arrangement) {
		c := a.anyOne()
		c.subject = c.issuer.subject
		c.setKey(pick(a, c.key, c.key, c.issuer.key))
	}},
	{"trusted intermediate", 2, func(a *arrangement) { a.trust(a.anyCA()) }},
	{"unrelated root", 2, func(a *arrangement) { a.trust(a.newCA(nil)) }},
	{"pinned leaf", 1, func(a *arrangement) { a.trust(pick(a, a.leaf, a.reissue(a.leaf))) }},
	{"self-signed leaf", 1, func(a *arrangement) {
		a.leaf.issuer = a.leaf
		a.leaf.extensions[basicConstraints] = pick(a, nil, sequence(der(true)))
		a.trust(pick(a, a.leaf, a.reissue(a.leaf), a.anyCA()))
	}},
	{"extra certificate", 3, func(a *arrangement) { a.presented = append(a.presented, a.anyOne()) }},
	{"missing intermediate", 1, func(a *arrangement) { a.presented = a.presented[min(1, len(a.presented)):] }},
	{"other text in the CA file", 1, func(a *arrangement) {
		a.filler = pick(a, "\r\n", "subject=CN = ca\n", junkBlock("X509 CRL"))
	}},
}

func junkBlock(label string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: []byte("junk")}))
}

// What a certificate says.
var details = []twist{
	{"expired", 3, func(a *arrangement) { a.anyOne().until = -3 * day }},
	{"not yet valid", 2, func(a *arrangement) { a.anyOne().from = 3 * day }},
	{"valid for a century", 1, func(a *arrangement) { a.anyOne().until = 36500 * day }},
	{"forged signature", 3, func(a *arrangement) { a.anyOne().forged = true }},
	{"version", 2, func(a *arrangement) { a.anyOne().version = pick(a, 1, 1, 1, 2, 4) }},
	{"serial number", 1, func(a *arrangement) { a.anyOne().serial = pick[int64](a, 0, -5) }},
	{"no CA", 3, func(a *arrangement) { a.anyCA().extensions[basicConstraints] = pick(a, nil, sequence()) }},
	{"path length", 5, func(a *arrangement) {
		a.anyOne().extensions[basicConstraints] = sequence(der(true), der(pick(a, 0, 0, 0, 1, 1, 2, -1)))
	}},
	{"key usage", 3, func(a *arrangement) {
		a.anyOne().extensions[keyUsage] = bits(pick[byte](a, signData, encipherData, signData|signCertificates))
	}},
	{"extended key usage", 5, func(a *arrangement) {
		const anyUsage, gatedCrypto = extendedUsage + ".0", "2.16.840.1.113730.4.1"
		a.anyOne().extensions[extendedUsage] = sequence(a.some(func() []byte {
			return oid(pick(a, serverAuth, clientAuth, serverAuth, clientAuth, anyUsage, gatedCrypto, "1.2.3"))
		}))
	}},
	{"Netscape type", 1, func(a *arrangement) { a.anyOne().extensions[netscapeType] = bits(1 << a.Intn(8)) }},
	{"name constraints", 10, constrainNames},
	{"policies", 4, constrainPolicies},
	{"odd alternative names", 2, func(a *arrangement) {
		c := a.anyOne()
		c.extensions[altNames] = pick(a, nil, sequence(), sequence(a.oddName()), sequence(a.oddName(), a.altName()))
		c.critical = pick(a, "", altNames)
	}},
	{"further extension", 3, func(a *arrangement) {
		url := text(uriTag, "http://store/ca")
		values := map[string][]byte{"1.2.3": asn1.NullBytes, netscapeType: bits(0xff),
			infoAccess: sequence(sequence(oid("1.3.6.1.5.5.7.48.2"), url)),
			crlPoints:  sequence(sequence(tagged(0xa0, tagged(0xa0, url))))}
		c, id := a.anyOne(), pick(a, slices.Sorted(maps.Keys(values))...)
		c.extensions[id], c.critical, c.repeated = values[id], pick(a, "", id), pick(a, "", "", "", id)
	}},
	{"policy constraint without a policy", 1, func(a *arrangement) {
		a.anyCA().extensions[policyConstraints] = sequence(tagged(0x80, []byte{byte(a.Intn(4))}))
	}},
	{"critical extension", 2, func(a *arrangement) { a.anyOne().critical = a.knownExtension() }},
	{"repeated extension", 1, func(a *arrangement) { a.anyOne().repeated = a.knownExtension() }},
	{"length that is not DER", 2, func(a *arrangement) { a.anyOne().padded = pick(a, "serial", a.knownExtension()) }},
	{"damaged extension", 1, func(a *arrangement) { a.anyOne().extensions[a.knownExtension()] = asn1.NullBytes }},
	{"respelled issuer", 1, func(a *arrangement) {
		c := a.anyOne()
		n := c.issuer.subject
		c.issuerName = pick(a, &name{asn1.TagPrintableString, n.common}, &name{n.tag, strings.ToUpper(n.common)})
	}},
	{"string type", 2, func(a *arrangement) {
		c := a.anyOne()
		c.subject.tag = pick[byte](a, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagT61String, asn1.TagNumericString)
		c.subject.common += pick(a, "", "*", "_", "é")
	}},
	{"key type", 2, func(a *arrangement) { a.anyOne().setKey(pick(a, slowKeys...)) }},
	{"compressed key", 1, func(a *arrangement) {
		private := fastKeys[0].Signer.(*ecdsa.PrivateKey)
		algorithm := sequence(oid("1.2.840.10045.2.1"), oid("1.2.840.10045.3.1.7"))
		point := elliptic.MarshalCompressed(private.Curve, private.X, private.Y)
		a.anyOne().setKey(&key{private, sequence(algorithm, bits(point...))})
	}},
	{"hash", 4, func(a *arrangement) {
		a.anyOne().hash = pick(a, crypto.SHA1, crypto.SHA1, crypto.SHA224, crypto.SHA384, crypto.SHA512)
	}},
	{"RSA-PSS", 1, func(a *arrangement) {
		c := a.anyOne()
		c.issuer.setKey(slowKeys[0])
		c.saltBytes = pick(a, 32, 32, 48)
	}},
}

// What Pintle may refuse although Go accepts it. The manual lists each by this name.
var strictnesses = []twist{
	{"key below OpenSSL's security level", 1, func(a *arrangement) { a.anyOne().setKey(weakKey) }},
	{"empty list of key usages", 1, func(a *arrangement) {
		if c := a.anyOne(); a.oneIn(2) {
			c.extensions[keyUsage] = bits()
		} else {
			c.extensions[extendedUsage] = sequence()
		}
	}},
	{"damaged block in a CA bundle", 1, func(a *arrangement) { a.filler, a.InMemory = junkBlock("CERTIFICATE"), true }},
	{"IPv4-mapped address", 1, func(a *arrangement) { a.leaf.extensions[altNames] = sequence(ipName("::ffff:10.0.0.1")) }},
	{"quoted email address", 1, func(a *arrangement) { a.leaf.extensions[altNames] = sequence(text(emailTag, `"ann"@store`)) }},
}

func (a *arrangement) knownExtension() string {
	return pick(a, subjectKeyID, keyUsage, altNames, basicConstraints, nameConstraints, crlPoints, policies,
		policyMappings, authorityKeyID, policyConstraints, extendedUsage, inhibitAnyPolicy, infoAccess)
}

func constrainPolicies(a *arrangement) {
	const anyPolicy = policies + ".0"
	policy := func() []byte { return oid(pick(a, "1.2.3", "1.2.3", "1.2.4", anyPolicy)) }
	constrained := a.anyOne()
	for _, c := range append([]*certificate{a.leaf}, a.cas...) {
		if c == constrained || !a.oneIn(6) {
			c.extensions[policies] = sequence(sequence(policy()), pick(a, nil, nil, nil, sequence(policy())))
		}
	}
	required, inhibited := tagged(0x80, []byte{pick[byte](a, 0, 0, 1, 2)}), tagged(0x81, []byte{pick[byte](a, 0, 1)})
	constrained.extensions[policyConstraints] = sequence(required, pick(a, nil, inhibited))
	a.anyCA().extensions[inhibitAnyPolicy] = pick(a, nil, der(0), der(1))
	a.anyCA().extensions[policyMappings] = pick(a, nil, sequence(sequence(policy(), policy())))
}
