package access

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/judge/servers"
)

// startWithOwnStore starts Mainstay with its store in the same process.
func startWithOwnStore(t *testing.T, dir string, flags ...string) *server {
	command := append([]string{os.Getenv("MAINSTAY_BIN"), "apiserver", "--data-dir=" + dir}, flags...)
	files := authorityFiles()
	files["tokens.csv"] = tokenFile()
	started, err := servers.StartWith(command, files)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(started.Stop)
	return &server{Server: started, bench: &bench{}, t: t}
}

func TestOwnStoreRecoversFromBeingFull(t *testing.T) {
	s, maps := startWithOwnStore(t, t.TempDir(), "--quota-backend-bytes=4000000"), core("default", "configmaps")
	large := func(name string, version int) object {
		return named(name, object{"data": object{"a": fmt.Sprint(version, strings.Repeat("x", 200_000))}})
	}
	expectMetric := func(pattern string) {
		t.Helper()
		if page := must(s.Get("/metrics", "")); !regexp.MustCompile(pattern).Match(page) {
			t.Errorf("no metric matches %s", pattern)
		}
	}
	expectMetric(`(?m)^apiserver_storage_size_bytes\{.*\} [1-9]`)
	expectMetric(`(?m)^etcd_server_quota_backend_bytes (4000000|4e\+06)$`)

	// The history alone is larger than the quota.
	s.send("create", post(maps, large("updated", 0)))
	for version := range 30 {
		s.send("update", put(maps+"/updated", large("updated", version+1)).until(`"code":200`))
	}

	// Writes are refused at the latest when the objects themselves fill the store.
	created := 0
	for ; s.send("fill", post(maps, large(fmt.Sprint("m", created), 0))).verdict.Code == 201; created++ {
		if created == 100 {
			t.Fatal("the quota is not enforced")
		}
	}
	for index := range created {
		s.send("delete", remove(fmt.Sprint(maps, "/m", index)).until(`"code":200`))
	}
	s.send("room", post(maps, large("last", 0)).until(`"code":201`))
	expectMetric(`(?m)^etcd_debugging_server_alarms\{.*NOSPACE.*\} 0$`)
}

func TestShortRunsCompactTheOwnStore(t *testing.T) {
	dir, maps := t.TempDir(), core("default", "configmaps")
	// A server records its revision right after its start. The file changes again only if there were writes.
	awaitMark := func(s *server, earlier string) string {
		for range 3000 {
			if mark, _ := os.ReadFile(dir + "/kubernetes/next-compaction"); len(mark) > 0 && string(mark) != earlier {
				return string(mark)
			}
			s.send("pause", get("/readyz"))
		}
		t.Fatal("the server has not recorded its revision")
		return ""
	}
	var first step
	mark := ""
	for run, code := range []int{200, 200, 410} {
		s := startWithOwnStore(t, dir)
		mark = awaitMark(s, mark)
		created := s.send("create", post(maps, named(fmt.Sprint("run-", run))))
		s.send("create", post(maps, named(fmt.Sprint("later-", run))))
		if run == 0 {
			first = get(fmt.Sprint(maps, "?resourceVersionMatch=Exact&resourceVersion=", at(created.response, "metadata.resourceVersion")))
		}
		if found := s.send("history", first).verdict; found.Code != code {
			t.Errorf("in run %d, the first revision gets %s", run, found)
		}
		s.Stop()
	}
}
