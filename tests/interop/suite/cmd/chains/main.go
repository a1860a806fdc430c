// Command chains prints random certificate chains, valid and invalid, each with the verdict of crypto/x509.
// The tests of crates/base/tls run it and give the same chains to our verifier.
//
//	go run ./cmd/chains -seed 1 -count 10000
//
// The seed decides everything except keys and signatures, on which no verdict depends. Each line has these
// fields, separated by tabs:
//
//	time       of the check, in seconds since 1970
//	host       that the client connects to; empty if the chain is a client's
//	trusted    certificates in base64, separated by commas
//	presented  the same, the leaf first
//	error      Go's error; empty if Go accepts the chain
//	deviation  why we refuse a chain that Go accepts (deviations.go); usually empty
//	user       the common name and the organizations of an accepted leaf, encoded like the certificates
//	changes    what makes this chain differ from a plain one
package main

import (
	"bufio"
	"crypto/x509"
	"encoding/base64"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"
)

var now = time.Date(2030, 6, 1, 12, 0, 0, 0, time.UTC)

func main() {
	seed := flag.Uint64("seed", 1, "the same seed gives the same chains")
	count := flag.Int("count", 100, "the number of chains")
	flag.Parse()
	keys := newKeys()
	out := bufio.NewWriter(os.Stdout)
	for number := range *count {
		g := generator{Rand: rand.New(rand.NewPCG(*seed, uint64(number))), keys: keys}
		trusted, presented := g.generate()
		var refusal, excuse string
		var user [][]byte
		if chains, err := verify(trusted, presented, g.host); err != nil {
			refusal = fmt.Sprintf("%+q", err)
		} else {
			excuse = deviation(chains, g.host)
			subject := chains[0][0].Subject
			for _, name := range append([]string{subject.CommonName}, subject.Organization...) {
				user = append(user, []byte(name))
			}
		}
		fmt.Fprintf(out, "%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", now.Unix(), g.host, encode(trusted), encode(presented),
			refusal, excuse, encode(user), strings.Join(g.changes, "; "))
	}
	check(out.Flush())
}

// verify calls crypto/x509 with the options that a handshake of crypto/tls uses.
func verify(trusted, presented [][]byte, host string) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), CurrentTime: now, DNSName: host}
	if host == "" {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	for _, der := range trusted {
		// etcd does not start if its CA file has an unparsable certificate, so it never trusts one.
		if root, err := x509.ParseCertificate(der); err == nil {
			options.Roots.AddCert(root)
		}
	}
	certificates := make([]*x509.Certificate, len(presented))
	for i, der := range presented {
		var err error
		if certificates[i], err = x509.ParseCertificate(der); err != nil {
			return nil, err
		}
	}
	return search(certificates[0], certificates[1:], 0, options)
}

// search returns all paths. Go gives up after 100 signatures, even if it has found a valid path, while we stop at the
// first valid path (contract/deviations.tsv). If Go gives up, search retries, leaving out one certificate of
// others[from:] at a time.
func search(leaf *x509.Certificate, others []*x509.Certificate, from int, options x509.VerifyOptions) ([][]*x509.Certificate, error) {
	options.Intermediates = x509.NewCertPool()
	for _, other := range others {
		options.Intermediates.AddCert(other)
	}
	chains, err := leaf.Verify(options)
	if err == nil || !strings.Contains(err.Error(), "signature check attempts limit") {
		return chains, err
	}
	for i := from; i < len(others); i++ {
		found, _ := search(leaf, slices.Concat(others[:i], others[i+1:]), i, options)
		chains = append(chains, found...)
	}
	if len(chains) == 0 {
		return nil, err
	}
	return chains, nil
}

func encode(list [][]byte) string {
	var texts []string
	for _, item := range list {
		texts = append(texts, base64.StdEncoding.EncodeToString(item))
	}
	return strings.Join(texts, ",")
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
