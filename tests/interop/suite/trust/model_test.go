package trust

import (
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// model knows which certificates must work: those whose key is not lost, and whose authority is not replaced.
type model struct {
	*site
	random *rand.Rand
	made   []tls.Certificate
	// lost has keys, and replaced the ids of authorities.
	lost, replaced map[string]bool
	// rotation is the number of steps that the current rotation has taken.
	rotation int
	// At most one machine is down or removed.
	down, removed *machine
	// The backup, and its first revision.
	backup   string
	revision int64
}

// TestSequences draws what operators do, and after each step tries every certificate ever made at every member.
func TestSequences(t *testing.T) {
	t.Parallel()
	for n := range number("TRUST_SEQUENCES", 1) {
		seed := number("TRUST_SEED", 2) + n
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			m := &model{site: newSite(t, 3), random: rand.New(rand.NewPCG(uint64(seed), 0)), lost: map[string]bool{}, replaced: map[string]bool{}}
			m.found()
			m.beginBackup()
			steps := []func(){m.issue, m.issue, m.issue, m.renew, m.revoke, m.revoke, m.revoke, m.rotate, m.rotate, m.rotate,
				m.stopOrReturn, m.stopOrReturn, m.removeOrReturn, m.removeOrReturn, m.deleteLists, m.restore}
			m.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
			for _, step := range append([]func(){m.issue, m.issue}, steps...) {
				step()
				m.collect()
				m.check(m.compare(m.up()))
			}
		})
	}
}

func pick[T any](m *model, all []T) T { return all[m.random.IntN(len(all))] }

func keyOf(pair tls.Certificate) string { return string(pair.Leaf.RawSubjectPublicKeyInfo) }

func isMember(pair tls.Certificate) bool { return len(pair.Leaf.Subject.Organization) > 0 }

func (m *model) do(line string) string {
	m.Helper()
	m.Log(line)
	return m.run(line)
}

func (m *model) names() (names []string) {
	files, _ := filepath.Glob(m.path("certs/*.crt"))
	for _, file := range files {
		if name := strings.TrimSuffix(filepath.Base(file), ".crt"); name != "ca" {
			names = append(names, name)
		}
	}
	return names
}

func (m *model) collect() {
	for _, name := range m.names() {
		pair := m.pair(name)
		if !slices.ContainsFunc(m.made, func(known tls.Certificate) bool { return known.Leaf.Equal(pair.Leaf) }) {
			m.made = append(m.made, pair)
		}
	}
}

func (m *model) isValid(pair tls.Certificate) bool {
	return !m.lost[keyOf(pair)] && !m.replaced[string(pair.Leaf.AuthorityKeyId)]
}

func (m *model) compare(machines []*machine) (err error) {
	for _, at := range machines {
		for n, pair := range m.made {
			isValid := m.isValid(pair)
			isRight := works(pair, at.Addr) == isValid && (!isMember(pair) || works(pair, at.PeerAddr) == isValid)
			err = errors.Join(err, unless(isRight, "certificate %d, %s, works at %s: %v", n, pair.Leaf.Subject, at.Name, !isValid))
		}
	}
	return err
}

// settle is for the steps whose command does not wait for the members.
func (m *model) settle() { m.await(func() error { return m.compare(m.up()) }) }

func (m *model) lose(name, keptKey string) {
	for _, pair := range m.made {
		if pair.Leaf.Subject.CommonName == name && keyOf(pair) != keptKey {
			m.lost[keyOf(pair)] = true
		}
	}
}

func (m *model) issue() { m.do("cert user --overwrite " + pick(m, []string{"ann", "bob"})) }

func (m *model) renew() { m.do("cert renew " + strings.Join(m.names(), " ")) }

func (m *model) revoke() {
	users := slices.DeleteFunc(slices.Clone(m.made), func(pair tls.Certificate) bool {
		return isMember(pair) || pair.Leaf.Subject.CommonName == "root" || !m.isValid(pair)
	})
	if len(users) == 0 {
		m.issue()
		return
	}
	victim := pick(m, users)
	name, line := victim.Leaf.Subject.CommonName, "cert revoke "
	switch way := m.random.IntN(4); {
	case way == 0:
		m.write("stolen.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: victim.Leaf.Raw}))
		line, m.lost[keyOf(victim)] = line+"stolen.pem", true
	case way == 1:
		line, m.lost[keyOf(victim)] = line+victim.Leaf.SerialNumber.Text(16), true
	case way == 2 && slices.Contains(m.names(), name):
		line += name + " --replaced"
		m.lose(name, keyOf(m.pair(name)))
	default:
		line += name
		m.lose(name, "")
	}
	switch {
	case m.random.IntN(4) == 0:
		m.do(line + " --offline")
		m.copy(pick(m, m.up()), "ca.crl")
		m.settle()
	case m.down != nil:
		m.Log(line)
		m.refused(line, "the list is stored, but "+m.down.Name+" cannot be checked")
	default:
		m.do(line)
	}
}

func (m *model) rotate() {
	without := ""
	if m.down != nil {
		without = " --without " + m.down.Name
	}
	switch m.rotation++; m.rotation {
	case 1:
		m.do("cert rotate-ca trust")
	case 2:
		m.do("cert rotate-ca issue" + without)
	case 3:
		m.replaced[string(m.pair("next/previous").Leaf.SubjectKeyId)] = true
		m.do("cert rotate-ca finish --yes" + without)
		// One member misses the last copy.
		missed := pick(m, m.up())
		others := slices.DeleteFunc(m.up(), func(other *machine) bool { return other == missed })
		for _, other := range others {
			m.equip(other)
		}
		m.check(m.compare(others))
		m.awaitFinding("trust-differs", "fail", missed.Name)
		m.refused("cert rotate-ca finish"+without, "still trusted at "+missed.Name+"\n")
		m.equip(missed)
		m.do("cert rotate-ca finish" + without)
		m.awaitFinding("trust-differs", "fail")
		m.insist("put a b")
	}
	for _, one := range m.machines {
		m.equip(one)
	}
}

// bringBack ends the absence of a machine, and returns whether there was one.
func (m *model) bringBack() bool {
	switch {
	case m.down != nil:
		m.Log("start ", m.down.Name)
		m.start(m.down)
	case m.removed != nil:
		m.do("cert member --overwrite " + m.removed.Name + " 127.0.0.1")
		m.join(m.removed)
	default:
		return false
	}
	m.down, m.removed = nil, nil
	return true
}

// wipe leaves a machine without data, and without a revocation list.
func (m *model) wipe(one *machine) {
	m.check(os.RemoveAll(m.path(one.Name)))
	m.equip(one)
}

func (m *model) join(one *machine) {
	m.wipe(one)
	m.start(one, "--join=https://"+m.up()[0].Addr)
	m.await(func() error {
		out, _ := m.try("member list --endpoints https://" + one.Addr)
		return unless(strings.Count(out, "voter") == len(m.up()), "not all vote: %s", out)
	})
}

func (m *model) stopOrReturn() {
	if !m.bringBack() {
		m.down = pick(m, m.machines)
		m.Log("kill ", m.down.Name)
		m.down.process.Kill()
		m.insist("put a b --timeout 2s")
	}
}

func (m *model) removeOrReturn() {
	if !m.bringBack() {
		m.removed = pick(m, m.machines)
		m.Log("remove ", m.removed.Name)
		m.stop(m.removed)
		m.insist("member remove --yes --if-exists " + m.removed.Name)
		m.lose(m.removed.Name, "")
		m.settle()
	}
}

func (m *model) deleteLists() {
	m.Log("delete the lists")
	keys := func() int {
		out, _ := m.try("get --prefix mainstay/revoked/ -o name")
		return strings.Count(out, "mainstay/revoked/")
	}
	// Only the list of a trusted authority comes back, so there must be one. A member that is down fails the command.
	m.run("cert user gone --overwrite")
	_, _ = m.try("cert revoke gone")
	m.check(unless(keys() > 0, "no list is stored"))
	m.run("del --yes --prefix mainstay/revoked/")
	m.await(func() error { return unless(keys() > 0, "the lists have not come back") })
}

func (m *model) beginBackup() {
	var full struct{ Revision int64 }
	m.backup = m.TempDir()
	out := m.run("backup now -o json --to " + m.backup)
	m.check(json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])).Decode(&full))
	m.revision = full.Revision
}

// restore goes back to before all revocations and removals, on machines that have lost their disks.
func (m *model) restore() {
	m.bringBack()
	m.run("backup now --to " + m.backup)
	for _, one := range m.machines {
		one.process.Kill()
	}
	first := m.machines[0]
	m.wipe(first)
	out := m.do(fmt.Sprintf("restore --from %s --revision %d --users old --name db1 --data-dir db1/data --initial-cluster db1=https://%s", m.backup, m.revision, first.PeerAddr))
	m.check(unless(strings.Contains(out, " cert sync`"), "no warning: %s", out))
	m.start(first)
	for _, one := range m.machines[1:] {
		m.join(one)
	}
}
