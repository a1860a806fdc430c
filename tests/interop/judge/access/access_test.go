package access

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"

	"mainstay.dev/tests/interop/judge/servers"
)

// The maximum number of differences per family that are shown in full.
const shownMax = 400

func families(seed uint64, size int) []family {
	return []family{
		rbacFamily(seed, size), securityFamily(seed, size), limitsFamily(seed, size), quotaFamily(seed, size), pluginFamily(seed, size),
		webhookFamily(seed, size), policyFamily(seed, size), auditFamily(seed, size), encryptionFamily(),
	}
}

// judgeFiles starts a server with each file.
func (b *bench) judgeFiles(t *testing.T, isReal bool, r recording) []record {
	files := startFiles(r.Seed, r.Size)
	var records []record
	for _, name := range slices.Sorted(maps.Keys(files)) {
		records = append(records, recordOf(name, files[name], b.startsWith(t, isReal, files[name])))
	}
	return records
}

func newBench(t *testing.T) *bench {
	store, err := servers.StartStore(os.Getenv("MAINSTAY_BIN"))
	if err != nil {
		t.Fatal("MAINSTAY_BIN must name the program: ", err)
	}
	b := &bench{store: store, hooks: startHooks()}
	t.Cleanup(store.Stop)
	t.Cleanup(b.hooks.Close)
	return b
}

// prepare reads a recording. If KUBE_APISERVER is set, it creates the recording first.
func prepare(t *testing.T, path string, record func(*bench, *testing.T, recording) (string, []record)) (*bench, recording) {
	path = cmp.Or(os.Getenv("ACCESS_VERDICTS"), path)
	b := newBench(t)
	if os.Getenv("KUBE_APISERVER") != "" {
		t.Run("record", func(t *testing.T) {
			r := recording{Seed: must(strconv.ParseUint(cmp.Or(os.Getenv("ACCESS_SEED"), "1"), 10, 64)), Size: must(strconv.Atoi(cmp.Or(os.Getenv("ACCESS_SIZE"), "10")))}
			version, records := record(b, t, r)
			r.Version = version
			if err := r.write(path, records); err != nil {
				t.Fatal(err)
			}
		})
	}
	real, err := readRecording(path)
	if err != nil {
		t.Fatal(err)
	}
	return b, real
}

// TestAccess compares MAINSTAY_BIN with the verdicts in ACCESS_VERDICTS. With KUBE_APISERVER and
// KUBE_CONTROLLER_MANAGER, it records them first, for ACCESS_SEED and ACCESS_SIZE.
func TestAccess(t *testing.T) {
	b, real := prepare(t, "testdata/verdicts.jsonl.gz", (*bench).record)
	// The families mostly wait, so all run at once, however few CPUs there are.
	var group sync.WaitGroup
	defer group.Wait()
	run := func(name string, test func(t *testing.T)) {
		group.Add(1)
		go func() {
			defer group.Done()
			t.Run(name, test)
		}()
	}
	for _, f := range families(real.Seed, real.Size) {
		run(f.name, func(t *testing.T) {
			ours, err := b.start(t, false, tokenFile(f), real.configs())
			if err != nil {
				t.Fatal(err)
			}
			compare(t, real, ours.run(f))
		})
	}
	run("files", func(t *testing.T) { compare(t, real, b.judgeFiles(t, false, real)) })
}

func (r recording) configs() map[string]object {
	return map[string]object{auditFlag: auditPolicy(r.Seed, r.Size), encryptionFlag: encryptionFile(r.Seed)}
}

// record returns the real server's version and verdicts. That server has to start up fully only once.
func (b *bench) record(t *testing.T, r recording) (string, []record) {
	all := families(r.Seed, r.Size)
	real, err := b.start(t, true, tokenFile(all...), r.configs())
	if err == nil {
		err = real.runControllers("clusterrole-aggregation-controller")
	}
	if err != nil {
		t.Fatal(err)
	}
	version, records := real.runAll(all)
	return version, append(records, b.judgeFiles(t, true, r)...)
}

// runAll runs families, and stops the server. It also returns the server's version.
func (s *server) runAll(all []family) (version string, records []record) {
	version, _ = s.send("version", get("/version")).response["gitVersion"].(string)
	for _, f := range all {
		records = append(records, s.run(f)...)
	}
	s.Stop()
	return version, records
}

func compare(t *testing.T, real recording, records []record) {
	counts, listed, shown := map[string]int{}, knownDifferences(), 0
	for _, ours := range records {
		theirs := real.records[ours.Case]
		if theirs.Request != ours.Request {
			t.Fatalf("%s: the generator has changed, so the verdicts must be recorded again", ours.Case)
		}
		if !allows(theirs.verdict) {
			counts["refused by the real server"]++
		}
		kind := difference(theirs.verdict, ours.verdict)
		if kind == "" {
			continue
		}
		if slices.ContainsFunc(listed, func(k known) bool { return k.explains(kind, theirs, ours) }) {
			counts["known"]++
			continue
		}
		counts[kind]++
		if shown++; shown <= shownMax {
			t.Errorf("%s %s: %s\n real: %s\n ours: %s", kind, ours.Case, ours.shown, theirs.verdict, ours.verdict)
		}
	}
	t.Logf("%d cases: %v", len(records), counts)
}

func TestDifferencesAreRanked(t *testing.T) {
	created, refused := verdict{Code: 201}, verdict{Code: 403, Message: "no"}
	for _, c := range []struct {
		real, ours verdict
		kind       string
	}{
		{created, created, ""}, {refused, created, letsIn}, {created, refused, refuses},
		{verdict{Code: 201, Result: `{"status.allowed":false}`}, verdict{Code: 201, Result: `{"status.allowed":true}`}, letsIn},
		{refused, verdict{Code: 403, Message: "no", Exposed: true}, exposed},
		{refused, verdict{Code: 422, Message: "no"}, result}, {refused, verdict{Code: 403}, wording},
	} {
		if kind := difference(c.real, c.ours); kind != c.kind {
			t.Errorf("%s, %s: %q", c.real, c.ours, kind)
		}
	}
}
