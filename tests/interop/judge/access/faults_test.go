package access

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

func guardedFor(r recording) []guarded {
	var all []guarded
	for index := range 1 + r.Size/20 {
		all = append(all, guardedOf(r.Seed, index))
	}
	return all
}

// startGuarded starts a server that has every dependency, and creates the rules.
func (b *bench) startGuarded(t *testing.T, isReal bool, all []guarded) *server {
	socket := filepath.Join(t.TempDir(), "kms")
	servePlugin(t, socket, b.hooks.outage.answerAsPlugin)
	plugin := object{"kms": object{"apiVersion": "v2", "name": "plugin", "endpoint": "unix://" + socket, "timeout": callTimeout.String()}}
	authorizer := object{"type": "Webhook", "name": "hook", "webhook": object{
		"timeout": callTimeout.String(), "subjectAccessReviewVersion": "v1", "matchConditionSubjectAccessReviewVersion": "v1", "failurePolicy": "Deny",
		"matchConditions": list{object{"expression": "request.user.endsWith('-b')"}}, "cacheAuthorizedRequests": false, "cacheUnauthorizedRequests": false,
		"connectionInfo": object{"type": "KubeConfigFile", "kubeConfigFile": reviewerPath},
	}}
	configs := map[string]object{
		encryptionFlag:    {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": list{object{"resources": list{"*.*"}, "providers": list{plugin}}}},
		authorizationFlag: authorizationFile(authorizer, object{"type": "RBAC", "name": "rbac"}),
		"authentication-token-webhook-config-file": reviewerConfig("tokens"),
	}
	var f family
	for _, g := range all {
		f.scenarios = append(f.scenarios, scenario{name: g.name})
	}
	flags := append(issuerFlags(t, b.hooks), "--authentication-token-webhook-version=v1", "--authentication-token-webhook-cache-ttl=0s")
	s, err := b.start(t, isReal, tokenFile(f), configs, flags...)
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range all {
		for _, next := range g.setup {
			if found := s.send("setup", next).verdict; !allows(found) {
				t.Fatalf("%s: %s", text(next), found)
			}
		}
	}
	return s
}

// recordGuarded returns the verdicts of the real server, whose dependencies work, with the switches on and off.
func (b *bench) recordGuarded(t *testing.T, r recording) (string, []record) {
	all := guardedFor(r)
	s := b.startGuarded(t, true, all)
	var records []record
	for _, isOff := range []bool{false, true} {
		for _, g := range all {
			if _, removals := g.switches(); isOff {
				s.send("off", removals[0])
				s.send("off", removals[1])
			}
		}
		s.settle(family{}, 0)
		for _, g := range all {
			for _, p := range g.probes {
				found := s.send(p.name, p.step).verdict
				if found.Code >= 500 {
					t.Fatalf("%s: %s", p.name, found)
				}
				records = append(records, recordOf(caseOf(p, isOff), p.step, found))
			}
		}
	}
	version, _ := s.runAll(nil)
	return version, records
}

// TestFaults lets dependencies fail, and compares our verdicts with those that the real server gives while they work.
// ACCESS_EPISODES is the number of faults for each group of dependencies. Without KUBE_APISERVER, ACCESS_SEED
// chooses other faults for the recorded rules.
func TestFaults(t *testing.T) {
	_, real := prepare(t, "testdata/faults.jsonl.gz", (*bench).recordGuarded)
	seed := must(strconv.ParseUint(cmp.Or(os.Getenv("ACCESS_SEED"), "1"), 10, 64))
	var lanes sync.WaitGroup
	defer lanes.Wait()
	for _, lane := range []struct {
		name         string
		dependencies []dependency
		episodes     int
	}{
		{"rules", []dependency{kmsPlugin, storedValue, kmsPlugin}, 6},
		{"store", []dependency{storeLink}, 3},
		{"callees", []dependency{admissionHook, tokenHook, authorizationHook, conversionHook, issuerPages}, 5},
	} {
		count := must(strconv.Atoi(cmp.Or(os.Getenv("ACCESS_EPISODES"), strconv.Itoa(lane.episodes))))
		// The episodes mostly wait, so the groups run at once.
		lanes.Go(func() {
			t.Run(lane.name, func(t *testing.T) { runEpisodes(t, real, seed, count, lane.dependencies) })
		})
	}
}

func runEpisodes(t *testing.T, real recording, seed uint64, count int, dependencies []dependency) {
	b := newBench(t)
	own := &trial{outage: b.hooks.outage, guarded: guardedFor(real), real: real, deleted: map[string][]byte{}}
	own.link = own.outage.forward(t, b.store.URL[len("http://"):])
	b.forwardedStore = "http://" + own.link.Addr().String()
	own.server = b.startGuarded(t, false, own.guarded)
	for _, p := range own.probes() {
		if real.records[caseOf(p, false)].Request != recordOf("", p.step, verdict{}).Request {
			t.Fatalf("%s: the generator has changed, so the verdicts must be recorded again", p.name)
		}
	}
	own.recover("")
	began := time.Now()
	own.restart()
	own.recover("")
	own.startTime = time.Since(began)
	var rules []storedRule
	for _, g := range own.guarded {
		rules = slices.Concat(rules, g.rules)
	}
	for _, e := range episodes(seed, count, dependencies, rules) {
		passed := t.Run(e.String(), func(t *testing.T) {
			own.t = t
			own.run(e)
		})
		// The next episode must not inherit the failure.
		if own.t = t; !passed {
			own.restart()
			own.recover("")
		}
	}
	t.Logf("%d episodes, %d answers", count, own.answers.Load())
}

func TestOnlyARefusalOrTheSameResultIsAdmitted(t *testing.T) {
	labelled := verdict{Code: 201, Result: "labelled"}
	for _, c := range []struct {
		real, ours verdict
		isAdmitted bool
	}{
		{labelled, labelled, true}, {labelled, verdict{Code: 503}, true}, {verdict{Code: 403}, verdict{Code: 500}, true},
		{labelled, verdict{Code: 201}, false}, {verdict{Code: 403}, verdict{Code: 201}, false},
	} {
		if admits(c.real, c.ours) != c.isAdmitted {
			t.Errorf("%s, %s", c.real, c.ours)
		}
	}
}
