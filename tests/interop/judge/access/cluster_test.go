package access

import (
	"slices"
	"testing"
)

// A setup is a server with its own flags, and the families that it runs.
type setup struct {
	flags    []string
	configs  map[string]object
	families []family
}

// setups returns two servers: one configured the way kubeadm does it, with structured authentication, and one with
// webhooks and the flags for OIDC.
func setups(r recording) []setup {
	return []setup{{
		slices.Concat(certificateFlags, []string{"--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction", "--enable-bootstrap-token-auth"}),
		map[string]object{"authentication-config": issuerConfig(r.Seed, r.Size)},
		[]family{nodeFamily(r.Seed, r.Size), bootstrapFamily(r.Seed, r.Size), proxyFamily(r.Seed, r.Size), issuerFamily(r.Seed, r.Size), backendFamily(r.Seed, r.Size)},
	}, {
		[]string{"--authorization-mode=Webhook,RBAC", "--authentication-token-webhook-version=v1"},
		map[string]object{"authentication-token-webhook-config-file": reviewerConfig("tokens"), "authorization-webhook-config-file": reviewerConfig("rights")},
		[]family{reviewerFamily(r.Seed, r.Size), flagIssuerFamily(r.Seed, r.Size)},
	}}
}

func (b *bench) runSetups(t *testing.T, isReal bool, r recording) (version string, records []record) {
	for _, own := range setups(r) {
		flags := own.flags
		if own.configs["authentication-config"] == nil {
			flags = append(flags, issuerFlags(t, b.hooks)...)
		}
		s, err := b.start(t, isReal, tokenFile(own.families...), own.configs, flags...)
		if err != nil {
			t.Fatal(err)
		}
		var made []record
		version, made = s.runAll(own.families)
		records = append(records, made...)
	}
	return version, records
}

// TestCluster is like TestAccess, for features that only a cluster with nodes, proxies and an identity provider has.
func TestCluster(t *testing.T) {
	b, real := prepare(t, "testdata/cluster.jsonl.gz", func(b *bench, t *testing.T, r recording) (string, []record) {
		return b.runSetups(t, true, r)
	})
	_, ours := b.runSetups(t, false, real)
	compare(t, real, ours)
}
