package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// lateAfter is a little less than the age at which a backup in a directory is reported as late.
const lateAfter = 30 * time.Second

// advice finds the flags that a failed restore suggests.
var advice = regexp.MustCompile(`(--lineage \S+ --revision \d+) restores`)

// report is what a command says about a backup.
type report struct {
	Verdict  string
	Headline string
	Revision int64
	Until    time.Time
	Ranges   []offered
}

// completeUntil returns the time up to which the backup has both keys and users. Only full backups have users, so
// their time stays behind if the newest one is damaged.
func (r report) completeUntil(t *testing.T) time.Time {
	t.Helper()
	_, text, lacksUsers := strings.Cut(r.Headline, "changes to user accounts since ")
	if !lacksUsers {
		return r.Until
	}
	since, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}
	return since
}

// offered is a range of revisions that can be restored.
type offered struct {
	First, Last int64
	Lineage     string
}

// TestAnswers damages real backups at random, and asks every command and page whether they can be
// restored. All must give the same answer, and it must match what `restore` achieves. BACKUP_CASES
// is the number of cases, and BACKUP_SEED the seed of the first case.
func TestAnswers(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	public := strings.Fields(mainstay(t, "backup", "new-key", key))[0]
	samples := makeSamples(t, key, public)
	first, cases := number("BACKUP_SEED", 0), number("BACKUP_CASES", 2*len(harms))
	var mutex sync.Mutex
	verdicts := map[string]int{}
	const workers = 2
	t.Run("worker", func(t *testing.T) {
		var work sync.WaitGroup
		for worker := range workers {
			work.Go(func() {
				t.Run(fmt.Sprint(worker), func(t *testing.T) {
					bench := newBench(t, key, samples)
					for seed := first + worker; seed < first+cases; seed += workers {
						verdict := bench.try(t, seed)
						mutex.Lock()
						verdicts[verdict]++
						mutex.Unlock()
					}
				})
			})
		}
		work.Wait()
	})
	t.Logf("verdicts: %v", verdicts)
	if cases >= len(harms) && len(verdicts) < 4 {
		t.Errorf("the cases are too alike: %v", verdicts)
	}
}

// bench holds the location of a damaged backup, and a member's data directory for each sample. These
// members only read the location, because the backup writer's lock is already held.
type bench struct {
	key, dir, target string
	samples          []*sample
	members          map[*sample]string
}

func newBench(t *testing.T, key string, samples []*sample) *bench {
	dir := t.TempDir()
	b := &bench{key, dir, filepath.Join(dir, "mount", "backup"), samples, map[*sample]string{}}
	lock := fmt.Sprintf("mainstay/backup/%08x/0", crc32.Checksum([]byte("file://"+b.target), crc32.MakeTable(crc32.Castagnoli)))
	for _, s := range samples {
		b.members[s] = t.TempDir()
		member := harness.Start(t, harness.MustTarget(t), harness.Options{DataDir: b.members[s], Args: s.args})
		mainstay(t, "put", lock, "", "--ttl=24h", "--endpoints", member.Addr)
		member.Kill()
	}
	return b
}

// try runs one case, and returns the verdict of `backup verify`.
func (b *bench) try(t *testing.T, seed int) string {
	random := rand.New(rand.NewPCG(uint64(seed), 35))
	h := harmed{random: random, victim: b.samples[random.IntN(len(b.samples))], all: b.samples}
	h.objects = h.victim.running(t)
	// The first cases have each kind of damage once, in isolation.
	done := []string{harms[seed%len(harms)].name}
	harms[seed%len(harms)].do(&h)
	for seed >= len(harms) && random.IntN(2) == 0 {
		more := harms[random.IntN(len(harms))]
		done = append(done, more.name)
		more.do(&h)
	}
	h.write(t, b.target)
	name := fmt.Sprintf("case %d, %v", seed, done)

	// `show` and the member must detect the damage on their own, before `verify` records it in the backup.
	quick, aware := map[string]report{"show": b.show(t)}, map[string]report{}
	b.askMember(t, name, h.victim, aware)
	whole, passes := b.ask(t, "verify")
	before := b.contents(t)
	achieved := b.checkRestores(t, name, &h, whole)
	if !reflect.DeepEqual(before, b.contents(t)) {
		t.Fatalf("%s: a restore has written to the backup", name)
	}
	drilled, drills := b.ask(t, "drill")

	if drills != passes || drills && drilled.Revision != whole.Revision {
		t.Fatalf("%s: verify passes: %v, with %+v; drill passes: %v, with %+v", name, passes, whole, drills, drilled)
	}
	if !reflect.DeepEqual(quick["show"].Ranges, whole.Ranges) {
		t.Fatalf("%s: show offers %+v, and verify %+v", name, quick["show"].Ranges, whole.Ranges)
	}
	for who, said := range quick {
		agree(t, name, who, said, whole)
	}
	if n := len(whole.Ranges); n > 0 && !strings.HasSuffix(whole.Ranges[n-1].Lineage, h.victim.cluster) {
		// A cluster does not count another cluster's backup as its own.
		for who, said := range aware {
			agree(t, name, who, said, report{Verdict: "foreign"})
		}
	} else {
		for who, said := range aware {
			agree(t, name, who, said, whole)
		}
	}

	isWhole := slices.Contains(whole.Ranges, h.victim.offers) && achieved == h.victim
	switch {
	case whole.Verdict == "current" && !passes:
		t.Fatalf("%s: verify fails for a current backup", name)
	case !h.isHarmed && (!passes || !isWhole || whole.Verdict != "current" && time.Since(whole.Until) < lateAfter):
		t.Fatalf("%s: an intact backup gets %+v", name, whole)
	case passes && !isWhole && len(done) == 1 && !h.isOlder:
		t.Fatalf("%s: verify passes with %+v, and the backup had %+v", name, whole, h.victim.offers)
	case whole.Verdict == "current" && whole.Revision != h.victim.offers.Last && achieved == h.victim && whole.Until.After(h.victim.ended):
		t.Fatalf("%s: %+v lacks the writes up to revision %d", name, whole, h.victim.offers.Last)
	}
	return whole.Verdict
}

func agree(t *testing.T, name, who string, said, right report) {
	t.Helper()
	// The backup can become late before `verify`, which is asked last. That verdict hides the better ones.
	wasBetter := slices.Contains([]string{"current", "drill-failed", "unreadable", "damaged"}, said.Verdict)
	isLate := wasBetter && right.Verdict == "late" && time.Since(right.completeUntil(t)) > lateAfter
	if said.Revision != right.Revision || said.Verdict != right.Verdict && !isLate {
		t.Fatalf("%s: %s says %+v, and verify %+v", name, who, said, right)
	}
}

// checkRestores restores revisions that are offered, and some that are not. It returns the sample whose
// data the newest revision contains.
func (b *bench) checkRestores(t *testing.T, name string, h *harmed, said report) *sample {
	t.Helper()
	if len(said.Ranges) == 0 {
		if revision, _, stderr := b.restore(t); revision != 0 {
			t.Fatalf("%s: nothing is offered, and revision %d was restored: %s", name, revision, stderr)
		}
		return nil
	}
	newest := said.Ranges[len(said.Ranges)-1]
	revision, from, stderr := b.restore(t)
	if strings.Contains(stderr, "--accept-loss") {
		revision, from, stderr = b.restore(t, "--accept-loss")
	} else if revision != 0 && said.Verdict == "incomplete" {
		t.Fatalf("%s: an incomplete backup was restored without a choice: %s", name, stderr)
	}
	if revision == 0 {
		// After finding damage, `restore` does not fall back to an older state automatically, but suggests one.
		for tries := 0; revision == 0 && advice.MatchString(stderr) && tries < 5; tries++ {
			revision, from, stderr = b.restore(t, strings.Fields(advice.FindStringSubmatch(stderr)[1])...)
		}
	}
	if revision != newest.Last || from == nil {
		t.Fatalf("%s: %+v is offered, and revision %d was restored, with the data of %v: %s", name, newest, revision, from != nil, stderr)
	}
	one := said.Ranges[h.random.IntN(len(said.Ranges))]
	inside := []int64{one.First, one.Last, one.First + h.random.Int64N(one.Last-one.First+1)}[h.random.IntN(3)]
	for _, wanted := range []int64{inside, []int64{one.First - 1, one.Last + 1}[h.random.IntN(2)]} {
		isOffered := slices.ContainsFunc(said.Ranges, func(r offered) bool {
			return r.Lineage == one.Lineage && r.First <= wanted && wanted <= r.Last
		})
		got, data, stderr := b.restore(t, "--lineage", one.Lineage, "--revision", fmt.Sprint(wanted))
		if (got != 0) != isOffered || isOffered && (got != wanted || data == nil) {
			t.Fatalf("%s: revision %d of %+v gives %d, with the data of a cluster: %v: %s", name, wanted, said.Ranges, got, data != nil, stderr)
		}
	}
	return from
}

// restore returns the restored revision, or 0, and the sample whose cluster had the same keys at that revision.
func (b *bench) restore(t *testing.T, args ...string) (int64, *sample, string) {
	t.Helper()
	dir := filepath.Join(b.dir, "restored")
	defer os.RemoveAll(dir)
	if slices.Contains(args, "--revision") {
		args = append(args, "--users=old", "--accept-loss")
	}
	args = append([]string{"restore", "--from", b.target, "--key-file", b.key, "--keep-revisions", "--data-dir", dir, "-o", "json"}, args...)
	stdout, stderr, err := try(t, args...)
	if err != nil {
		return 0, nil, stderr
	}
	revision := parse[restored](t, stdout).Revision
	hash := parse[struct{ Hash uint32 }](t, mainstay(t, "etcdutl", "hashkv", filepath.Join(dir, "member", "snap", "db"), "-w", "json")).Hash
	for _, s := range b.samples {
		reply, err := s.client.Maintenance.HashKV(harness.Context(t, time.Minute), &pb.HashKVRequest{Revision: revision})
		if err == nil && reply.Hash == hash {
			return revision, s, stderr
		}
	}
	return revision, nil, stderr
}

// ask runs `backup verify` or `backup drill`. It returns the answer, and whether the command passes.
func (b *bench) ask(t *testing.T, command string) (report, bool) {
	t.Helper()
	stdout, _, err := try(t, "backup", command, "--from", b.target, "--key-file", b.key, "-o", "json")
	if stdout == "" && err != nil {
		return report{Verdict: "unknown"}, false
	}
	said := parse[struct{ Backup report }](t, stdout).Backup
	if len(said.Ranges) == 0 {
		said.Ranges = nil
	}
	return said, err == nil
}

func (b *bench) show(t *testing.T) report {
	t.Helper()
	stdout, stderr, err := try(t, "backup", "show", "--from", b.target, "-o", "json")
	if _, absent := os.Stat(b.target); errors.Is(absent, os.ErrNotExist) && err != nil && strings.Contains(stderr, "there is no directory") {
		return report{Verdict: "empty"}
	}
	if err != nil {
		return report{Verdict: "unknown"}
	}
	said := report{}
	if strings.Contains(stderr, "nothing can be restored") {
		said.Verdict = "empty"
	}
	for _, row := range parse[[]struct {
		offered
		Verdict string
	}](t, stdout) {
		said = report{Verdict: row.Verdict, Revision: row.Last, Ranges: append(said.Ranges, row.offered)}
	}
	return said
}

// askMember starts a member that keeps its backup at the location, and collects the answers of the
// commands and pages that depend on a cluster.
func (b *bench) askMember(t *testing.T, name string, victim *sample, answers map[string]report) {
	t.Helper()
	args := append(slices.Clone(victim.args), "--backup-to", b.target, "--ui")
	member, err := harness.Launch(harness.Context(t, time.Minute), harness.MustTarget(t), harness.Options{DataDir: b.members[victim], WorkDir: b.dir, Args: args})
	if err != nil {
		t.Fatal(err)
	}
	defer member.Kill()
	eventually(t, "the member looks at its backup", func() bool { return page(t, member, "/mainstay/backup") != "null" })

	answers["status"] = status(t, member.Addr)
	stdout, _, _ := try(t, "status", "--endpoints", member.Addr)
	overview := parse[struct {
		Backup struct {
			Verdict, Headline string
			Revision          int64
		}
	}](t, page(t, member, "/ui/data/cluster")).Backup
	answers["the overview"] = report{Verdict: overview.Verdict, Revision: overview.Revision}
	metrics := page(t, member, "/metrics")
	state := regexp.MustCompile(`mainstay_backup_state\{state="(.*)"\} 1`).FindAllStringSubmatch(metrics, -1)
	if len(state) != 1 {
		t.Fatalf("%s: the metrics have the states %v", name, state)
	}
	answers["the metrics"] = report{Verdict: state[0][1], Revision: int64(metric(t, member, "mainstay_backup_newest_revision"))}

	isCurrent := overview.Verdict == "current"
	doctor, _, err := try(t, "doctor", "--endpoints", member.Addr, "-o", "json")
	var exit *exec.ExitError
	losesWrites := !slices.Contains([]string{"current", "damaged", "drill-failed"}, overview.Verdict)
	// The headline contains a time, which may change with the next check.
	headline, _, _ := strings.Cut(overview.Headline, ":")
	isStable := status(t, member.Addr).Verdict == answers["status"].Verdict
	if isStable && (strings.HasPrefix(stdout, "healthy") != isCurrent || strings.Contains(doctor, headline) == isCurrent ||
		losesWrites && !errors.As(err, &exit) || strings.Contains(page(t, member, "/ui/data/checks"), headline) == isCurrent) {
		t.Fatalf("%s: the overview says %+v, status %s, and doctor %v, %s", name, overview, stdout, err, doctor)
	}

	// The cluster of the sample keeps no backup, so `fleet` can only read the location.
	file := filepath.Join(b.dir, "fleet.json")
	text := fmt.Sprintf(`{"clusters": [{"name": "a", "endpoints": %q, "backup": %q}]}`, victim.server.Addr, b.target)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	stdout, _, _ = try(t, "fleet", file, "-o", "json")
	fleet := parse[[]struct {
		Troubles []struct{ ID, Health string }
		Backup   report
	}](t, stdout)[0]
	health := "green"
	for _, trouble := range fleet.Troubles {
		// The sample's own writer has stopped.
		if trouble.ID != "backup-stopped" {
			health = trouble.Health
		}
	}
	if fleet.Backup.Verdict == "" && health == "red" {
		// `fleet` gives no verdict if it finds no backup: it treats the location as a directory of snapshot files.
		fleet.Backup.Verdict = "empty"
	}
	if (health == "green") != (fleet.Backup.Verdict == "current") {
		t.Fatalf("%s: fleet says %s", name, stdout)
	}
	answers["fleet"] = fleet.Backup
}

// contents returns the files at the location.
func (b *bench) contents(t *testing.T) map[string][]byte {
	if about, err := os.Stat(b.target); err != nil || !about.IsDir() {
		return nil
	}
	return files(t, b.target)
}

// status returns what `mainstay status` says about the backup.
func status(t testing.TB, endpoints string) report {
	t.Helper()
	stdout, stderr, _ := try(t, "status", "--endpoints", endpoints, "-o", "json")
	if stdout == "" {
		t.Fatal(stderr)
	}
	return parse[[]struct{ Backup report }](t, stdout)[0].Backup
}

// page requests a path from a member in the same way as the member's web UI.
func page(t testing.TB, member *harness.Server, path string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(harness.Context(t, time.Minute), "GET", "http://"+member.Addr+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("X-Mainstay-Page", "1")
	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v, %s: %s", path, err, reply.Status, body)
	}
	return string(body)
}

// metric returns the value of a series without labels.
func metric(t testing.TB, member *harness.Server, name string) float64 {
	t.Helper()
	_, rest, _ := strings.Cut(page(t, member, "/metrics"), "\n"+name+" ")
	line, _, _ := strings.Cut(rest, "\n")
	return parse[float64](t, line)
}

func parse[T any](t testing.TB, text string) T {
	t.Helper()
	var value T
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return value
}

// eventually waits until a condition holds.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	starter.Until(t, 2*time.Minute, what, holds)
}
