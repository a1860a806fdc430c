package access

import (
	"slices"
	"testing"
)

func limitedSetups(r recording) []setup {
	return []setup{{
		flags: slices.Concat(certificateFlags, []string{"--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction"}),
		families: []family{
			paramFamily(r.Seed, r.Size), claimFamily(r.Seed, r.Size), signerFamily(r.Seed, r.Size), verbFamily(r.Seed, r.Size), modeFamily(r.Seed, r.Size),
			pathFamily(r.Seed, r.Size), wrongFamily(r.Seed, r.Size),
		},
	}, {
		flags:    []string{"--enable-admission-plugins=OwnerReferencesPermissionEnforcement"},
		families: []family{ownerFamily(r.Seed, r.Size)},
	}}
}

func (b *bench) startSetup(t *testing.T, isReal bool, own setup) *server {
	s, err := b.start(t, isReal, tokenFile(own.families...), own.configs, own.flags...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestLimited is like TestAccess, for users with few rights, and for backends that answer wrongly.
func TestLimited(t *testing.T) {
	b, real := prepare(t, "testdata/limited.jsonl.gz", func(b *bench, t *testing.T, r recording) (version string, records []record) {
		for _, own := range limitedSetups(r) {
			var made []record
			version, made = b.startSetup(t, true, own).runAll(own.families)
			records = append(records, made...)
		}
		return version, records
	})
	for _, own := range limitedSetups(real) {
		ours := b.startSetup(t, false, own)
		for _, f := range own.families {
			t.Run(f.name, func(t *testing.T) { compare(t, real, ours.run(f)) })
		}
		ours.Stop()
	}
}
