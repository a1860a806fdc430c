package main

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
)

// A generator makes one plain chain, and then changes its certificates and its shape.
type generator struct {
	*rand.Rand
	keys    *keys
	host    string
	changes []string
	// The plain chain, from the leaf to the root.
	path               []*certificate
	trusted, presented []*certificate
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// some returns up to countMax of the choices.
func some[T any](g *generator, countMax int, choices ...T) (chosen []T) {
	for _, index := range g.Perm(len(choices))[:g.IntN(countMax+1)] {
		chosen = append(chosen, choices[index])
	}
	return chosen
}

func (g *generator) generate() (trusted, presented [][]byte) {
	g.host = pick(g, "", "db.a.example")
	between := pick(g, 0, 0, 0, 1, 1, 1, 2, 2, 3)
	if g.IntN(50) == 0 {
		between = 5 + g.IntN(3)
	}
	leaf := g.authority("leaf")
	leaf.IsCA, leaf.KeyUsage, leaf.DNSNames = false, x509.KeyUsageDigitalSignature, []string{"db.a.example"}
	g.path = []*certificate{leaf}
	for level := range between + 1 {
		g.path = append(g.path, g.authority(fmt.Sprint("ca", level+1)))
		g.path[level].issuer = g.path[level+1]
	}
	g.trusted, g.presented = slices.Clone(g.path[between+1:]), slices.Clone(g.path[:between+1])
	for range pick(g, 0, 0, 0, 1, 1, 2, 3) {
		shape := pick(g, shapes...)
		level := 1 + g.IntN(between+1)
		g.changes = append(g.changes, fmt.Sprintf("%s at %d", shape.name, level))
		shape.apply(g, g.path[level])
	}
	// Changes of one kind interact, so they are often applied together.
	change := pick(g, changes...)
	for range pick(g, 0, 1, 1, 1, 2, 2, 3, 4) {
		c := pick(g, slices.Concat(g.path[:1], g.presented, g.trusted)...)
		g.changes = append(g.changes, fmt.Sprintf("%s of %s", change.name, c.Subject.CommonName))
		change.apply(g, c)
		if g.IntN(2) == 0 {
			change = pick(g, changes...)
		}
	}
	signed := map[*certificate][]byte{}
	sign := func(list []*certificate) (ders [][]byte) {
		for _, c := range list {
			if signed[c] == nil {
				signed[c] = c.sign(g.keys)
			}
			ders = append(ders, signed[c])
		}
		return ders
	}
	trusted, presented = sign(g.trusted), sign(g.presented)
	if g.IntN(100) == 0 {
		g.changes = append(g.changes, "a truncated certificate follows")
		presented = append(presented, trusted[0][:g.IntN(100)+1])
	}
	return trusted, presented
}

// authority returns a valid, self-signed authority.
func (g *generator) authority(name string) *certificate {
	c := &certificate{key: pick(g, g.keys.common...), hash: crypto.SHA256}
	c.issuer = c
	c.Subject = pkix.Name{CommonName: name}
	c.SerialNumber = big.NewInt(1 + g.Int64N(1<<40))
	c.NotBefore, c.NotAfter = now.AddDate(-1, 0, 0), now.AddDate(1, 0, 0)
	c.BasicConstraintsValid, c.IsCA, c.MaxPathLen = true, true, -1
	c.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature
	c.SubjectKeyId = c.SerialNumber.Bytes()
	return c
}

// reissue returns another certificate with the same name and key.
func (g *generator) reissue(c, issuer *certificate) *certificate {
	again := *c
	again.SerialNumber, again.issuer = big.NewInt(1+g.Int64N(1<<40)), issuer
	return &again
}

// add puts a certificate at a random position after the leaf, or among the trusted ones.
func (g *generator) add(c *certificate, trust bool) {
	if trust {
		g.trusted = slices.Insert(g.trusted, g.IntN(len(g.trusted)+1), c)
	} else {
		g.presented = slices.Insert(g.presented, 1+g.IntN(len(g.presented)), c)
	}
}

type variation struct {
	name  string
	apply func(g *generator, c *certificate)
}

// shapes are the variations of the chain's structure. Each receives one of the CAs of the plain chain.
var shapes = []variation{
	{"shuffled", func(g *generator, _ *certificate) {
		others := g.presented[1:]
		g.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	}},
	{"not presented", func(g *generator, c *certificate) {
		g.presented = slices.DeleteFunc(g.presented, func(other *certificate) bool { return other == c })
	}},
	{"presented again", func(g *generator, c *certificate) { g.add(c, false) }},
	{"also trusted", func(g *generator, c *certificate) { g.add(c, true) }},
	{"alone trusted", func(g *generator, c *certificate) { g.trusted = []*certificate{c} }},
	{"leaf trusted", func(g *generator, _ *certificate) { g.add(g.path[0], true) }},
	{"leaf self-signed", func(g *generator, _ *certificate) {
		leaf := g.path[0]
		leaf.issuer, leaf.IsCA, leaf.KeyUsage = leaf, pick(g, true, false), 0
		g.add(pick(g, leaf, leaf, g.reissue(leaf, leaf)), g.IntN(4) > 0)
	}},
	{"leaf is an authority", func(g *generator, c *certificate) {
		g.path[0].IsCA, g.path[0].KeyUsage = true, pick(g, 0, x509.KeyUsageCertSign, x509.KeyUsageDigitalSignature)
		c.MaxPathLen = g.IntN(4) - 1
		c.MaxPathLenZero = c.MaxPathLen == 0
	}},
	{"leaf has the name and key of an authority", func(g *generator, c *certificate) {
		g.path[0].Subject, g.path[0].key, g.path[0].IsCA = c.Subject, c.key, pick(g, true, false)
		c.DNSNames = pick(g, nil, g.path[0].DNSNames)
	}},
	{"another root trusted", func(g *generator, c *certificate) {
		g.trusted = []*certificate{g.authority(pick(g, "stranger", c.Subject.CommonName))}
	}},
	{"same name with another key", func(g *generator, c *certificate) {
		twin := g.reissue(c, c.issuer)
		twin.key = g.keys.stranger
		g.add(twin, pick(g, true, false))
	}},
	{"signed by another key", func(g *generator, c *certificate) {
		forger := g.authority(c.Subject.CommonName)
		g.path[slices.Index(g.path, c)-1].issuer = forger
		g.add(forger, false)
	}},
	{"renewed", func(g *generator, c *certificate) {
		g.add(g.reissue(c, c.issuer), slices.Contains(g.trusted, c))
		c.NotAfter = now.AddDate(0, pick(g, -1, 1), 0)
	}},
	{"cross-signed", func(g *generator, c *certificate) {
		other := g.authority("other root")
		g.add(g.reissue(c, other), false)
		if g.IntN(2) == 0 {
			g.trusted = nil
		}
		g.add(other, true)
	}},
	{"loop", func(g *generator, c *certificate) {
		other := g.authority("loop")
		other.issuer = c
		g.add(other, false)
		g.add(g.reissue(c, other), false)
	}},
	{"key rollover", func(g *generator, c *certificate) {
		next := g.reissue(c, c)
		next.key = pick(g, g.keys.common...)
		g.path[slices.Index(g.path, c)-1].issuer = next
		g.add(next, false)
	}},
}
