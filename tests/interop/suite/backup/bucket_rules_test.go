package backup

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// rule answers a request in place of the bucket, or returns nil.
type rule func(r *http.Request) *answer

// ruled is a bucket in which each folder can have a rule.
type ruled struct{ rules sync.Map }

func startRuled(t *testing.T) *ruled {
	b, all := startBucket(t, false), &ruled{}
	t.Setenv("AWS_ENDPOINT_URL", mock(t, func(r *http.Request, body []byte) *answer {
		folder, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/backups/"), "/")
		if found, ok := all.rules.Load(folder); ok {
			if got := found.(rule)(r); got != nil {
				return got
			}
		}
		got, _ := b.pass(r, body)
		return got
	}))
	return all
}

// set gives a folder its rule, and returns the folder's URL.
func (b *ruled) set(folder string, of rule) string {
	b.rules.Store(folder, of)
	return "s3://backups/" + folder
}

func noRule(*http.Request) *answer { return nil }

// releaseReads runs a command with the binary in BACKUP_RELEASE, if that is set. It must print a text.
func releaseReads(t *testing.T, part string, args ...string) {
	t.Helper()
	if path := os.Getenv("BACKUP_RELEASE"); path != "" {
		if out, err := exec.Command(path, args...).CombinedOutput(); err != nil || !strings.Contains(string(out), part) {
			t.Errorf("the release, with %v: %v, %s", args, err, out)
		}
	}
}

// TestBucketRules keeps backups in buckets with settings that refuse some requests.
func TestBucketRules(t *testing.T) {
	b := startRuled(t)
	for name, test := range map[string]func(*testing.T){
		"EachSecond": b.eachSecond, "RetentionPolicy": b.retentionPolicy, "Archived": b.archived, "Credentials": b.credentials,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// eachSecond reads the state of times that lie between two uploads.
func (b *ruled) eachSecond(t *testing.T) {
	server, target := harness.Start(t, harness.MustTarget(t), harness.Options{}), b.set("seconds", noRule)
	c := server.Client(t)
	writer := start(t, server.Addr, target)
	reached(t, target, 1)
	var times []time.Time
	for n := range 3 {
		put(t, c, "clock", fmt.Sprint(n))
		// The time between the writes is what is tested.
		time.Sleep(3 * time.Second)
		times = append(times, time.Now())
	}
	putAndWait(t, c, target, "last")
	writer.end(syscall.SIGTERM)
	for n, at := range times {
		equal(t, mainstay(t, "get", "clock", "--from", target, "--at", at.UTC().Format(time.RFC3339Nano)), fmt.Sprintln(n))
	}
	releaseReads(t, "verified as intact", "backup", "verify", "--from", target)
	if said := mainstay(t, "history", "clock", "--from", target, "-o", "jsonl"); strings.Count(said, `"time"`) != 3 {
		t.Errorf("the changes have no times:\n%s", said)
	}
}

// retentionPolicy lets no object be replaced or removed.
func (b *ruled) retentionPolicy(t *testing.T) {
	var stored sync.Map
	target := b.set("retained", func(r *http.Request) *answer {
		if r.Method != http.MethodPut && r.Method != http.MethodDelete {
			return nil
		}
		if _, exists := stored.Load(r.URL.Path); exists {
			return refuses(http.StatusForbidden, "RetentionPolicyNotMet", "it is subject to the bucket's retention policy")
		}
		if r.Method == http.MethodPut {
			stored.Store(r.URL.Path, true)
		}
		return nil
	})
	member := harness.Start(t, harness.MustTarget(t), harness.Options{Args: []string{"--backup-to", target}})
	hindered(t, member, "retention-policy")
	last := putAndWait(t, member.Client(t), target, "after the first refusal")
	if verdict := status(t, member.Addr).Verdict; verdict != "current" {
		t.Errorf("the backup is %s", verdict)
	}
	// An idle cluster's backup must not become late.
	since := time.Now()
	eventually(t, "the backup covers a time without changes", func() bool {
		_, _, err := try(t, "backup", "verify", "--from", target)
		said := parse[[]struct {
			Until time.Time `json:"safe_until"`
		}](t, mainstay(t, "backup", "show", "--from", target, "-o", "json"))
		return err == nil && said[0].Until.After(since)
	})
	must(t, member.Stop())
	releaseReads(t, "can be restored up to now", "backup", "drill", "--from", target)
	if said := restore(t, "--from", target, "--data-dir", t.TempDir()+"/data"); said.Revision < last {
		t.Errorf("revision %d was restored, and %d was written", said.Revision, last)
	}
}

// archived moves the owner's document and the seal of an old full backup to a class that cannot be read.
func (b *ruled) archived(t *testing.T) {
	var archive, seals sync.Map
	var renewals, taken atomic.Int32
	target := b.set("archived", func(r *http.Request) *answer {
		if r.Method == http.MethodPut {
			archive.Delete(r.URL.Path)
			if strings.HasSuffix(r.URL.Path, "/cluster.json") {
				renewals.Add(1)
			} else if strings.Contains(r.URL.Path, "/full-") && strings.HasSuffix(r.URL.Path, ".json") {
				seals.Store(int(taken.Add(1)), r.URL.Path)
			}
		}
		if _, is := archive.Load(r.URL.Path); is && r.Method == http.MethodGet {
			return refuses(http.StatusForbidden, "InvalidObjectState", "not valid for the object's storage class")
		}
		return nil
	})
	s := startSource(t, 0)
	for range 4 {
		mainstay(t, s.now(target)...)
	}
	if renewals.Load() < 4 {
		t.Errorf("the owner's document was written %d times", renewals.Load())
	}
	const owner = "/backups/archived/owner/cluster.json"
	archive.Store(owner, true)
	denied(t, startSource(t, 0).now(target), "it is archived")
	mainstay(t, s.now(target)...)
	if _, is := archive.Load(owner); is {
		t.Error("the owner's document is still archived")
	}

	second, _ := seals.Load(2)
	archive.Store(second, true)
	shown := strings.Join(strings.Fields(mainstay(t, "backup", "show", "--from", target)), " ")
	if !strings.Contains(shown, "it is archived (InvalidObjectState)") || !strings.Contains(shown, "rule that archives") || strings.Contains(shown, "chown") {
		t.Errorf("show says %s", shown)
	}
	denied(t, []string{"backup", "prune", "--to", target, "--accept-loss", "--yes"}, "nothing is removed")
	// The newest full backup cannot be read either, so the one before must stay.
	last, _ := seals.Load(5)
	archive.Store(last, true)
	mainstay(t, "backup", "prune", "--to", target, "--keep", "last=1", "--yes")
	archive.Delete(last)
	if left := fulls(t, target); left != 3 {
		t.Errorf("%d full backups are left instead of the first, and the last two", left)
	}
	mainstay(t, "backup", "verify", "--from", target)
}

// credentials gives one of two members a wrong key. With that, it would create no cluster.
func (b *ruled) credentials(t *testing.T) {
	ours, target := harness.MustTarget(t), b.set("credentials", noRule)
	placements := []harness.Placement{{}, {Command: []string{"env", "AWS_SECRET_ACCESS_KEY=wrong"}}}
	cluster := harness.StartPlacedCluster(t, []string{"--ui"}, placements, ours, ours)
	for _, member := range cluster.Members {
		member.Kill()
	}
	keeper := withFlags(ours, "--backup-to", target)
	cluster.ReviveAll(keeper, keeper)
	member := cluster.Members[0]
	becomes(t, member, "unconfirmed")
	hindered(t, member, "credentials-refused")
	for _, command := range []string{"status", "doctor"} {
		mustSay(t, "refused (SignatureDoesNotMatch)", command, "--endpoints", member.Addr)
		mustSay(t, "correct or renew the credentials", command, "--endpoints", member.Addr)
	}
	eventually(t, "the page has the error", func() bool {
		overview := page(t, member, "/ui/data/cluster")
		return strings.Contains(overview, "SignatureDoesNotMatch") && !strings.Contains(overview, "mount")
	})
}

// TestNowNotDone uses a server that acknowledges uploads, and loses them.
func TestNowNotDone(t *testing.T) {
	b, s := startRuled(t), startSource(t, 0)
	for _, suffix := range []string{".db", ".json"} {
		target := b.set("loses"+suffix, func(r *http.Request) *answer {
			if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/full-") && strings.HasSuffix(r.URL.Path, suffix) {
				return &answer{status: http.StatusOK, header: http.Header{"Etag": {`"1"`}}}
			}
			return nil
		})
		denied(t, s.now(target), "not done: the full backup of revision", "cannot be read back")
	}
}

// TestPruneNotDone uses a server that keeps one object, silently or with an error. The others must be removed.
func TestPruneNotDone(t *testing.T) {
	b, s := startRuled(t), startSource(t, 0)
	for name, kept := range map[string]*answer{
		"silent": {status: http.StatusNoContent}, "held": refuses(http.StatusForbidden, "ObjectUnderActiveHold", ""),
	} {
		var first atomic.Pointer[string]
		target := b.set(name, func(r *http.Request) *answer {
			if r.Method == http.MethodDelete && (first.CompareAndSwap(nil, &r.URL.Path) || *first.Load() == r.URL.Path) {
				return kept
			}
			return nil
		})
		for range 4 {
			mainstay(t, s.now(target)...)
		}
		denied(t, []string{"backup", "prune", "--to", target, "--keep", "last=1", "--yes"}, "not done: ", "the location still has")
		if left := fulls(t, target); left == 4 {
			t.Errorf("%s: no full backup was removed", name)
		}
	}
}
