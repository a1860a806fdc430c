package takeover

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstay.dev/tests/interop/judge/tree"
	"mainstay.dev/tests/interop/starter"
)

// relay forwards connections to a member. When `breaks` is set, the next reply is lost with its connection.
func relay(t *testing.T, member string, breaks *atomic.Bool) string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	forward := func(near net.Conn) {
		defer near.Close()
		far, err := net.Dial("tcp", member)
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(far, near)
			far.Close()
		}()
		for buffer := make([]byte, 64<<10); ; {
			n, err := far.Read(buffer)
			if err != nil || breaks.Swap(false) {
				return
			}
			_, _ = near.Write(buffer[:n])
		}
	}
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			go forward(near)
		}
	}()
	return "http://" + listener.Addr().String()
}

// TestHistory appends unique words to lists, by patches and by conditional updates, through two servers whose links break,
// while members are killed. HISTORY_WRITES is the number of writes.
func TestHistory(t *testing.T) {
	const perObject, perBreak, perKill = 20, 15, 400
	writes := amount("HISTORY_WRITES", 600)
	var settings [3]starter.Member
	for i := range settings {
		settings[i] = starter.NewMember(t, fmt.Sprint(i), t.TempDir())
	}
	run := func(i int) *starter.Process {
		command := exec.Command(mainstay(), settings[i].Flags(starter.InitialCluster(settings[:]...))...)
		command.Args[0] = "etcd"
		return starter.Run(t, command)
	}
	var breaks atomic.Bool
	var members []*starter.Process
	var links []string
	for i := range 3 {
		members, links = append(members, run(i)), append(links, relay(t, settings[i].Addr, &breaks))
	}
	both := []api{start(t, strings.Join(links, ","), ours(), nil), start(t, strings.Join(links, ","), ours(), nil)}
	for i := 0; i < writes; i += perObject {
		both[0].want(201, "POST", configMaps, fmt.Sprintf(`{"metadata": {"name": "list-%d", "finalizers": ["a.b/first"]}}`, i/perObject))
	}
	path := func(i int) string { return fmt.Sprint(configMaps, "/list-", i/perObject) }
	word := func(i int) string { return fmt.Sprint("a.b/w", i) }
	write := func(a api, i int) int {
		if i%2 == 0 {
			return a.code("JSON", path(i), `[{"op": "add", "path": "/metadata/finalizers/-", "value": "`+word(i)+`"}]`)
		}
		code, text := a.send("GET", path(i), "")
		if code != 200 {
			return 503
		}
		return a.code("PUT", path(i), strings.Replace(text, `"finalizers":[`, `"finalizers":["`+word(i)+`",`, 1))
	}
	codes := make([]int, writes)
	var next atomic.Int64
	inParallel(5, func(worker int) {
		if worker == 4 {
			for due := int64(perKill); next.Load() < int64(writes); time.Sleep(10 * time.Millisecond) {
				if victim := rand.IntN(3); next.Load() >= due {
					members[victim].Kill()
					members[victim], due = run(victim), next.Load()+perKill
				}
			}
		}
		for i := int(next.Add(1) - 1); i < writes; i = int(next.Add(1) - 1) {
			breaks.CompareAndSwap(false, i%perBreak == 0)
			codes[i] = write(both[worker%2], i)
		}
	})
	breaks.Store(false)
	eventually(t, "the store", func() bool { return both[0].code("GET", configMaps, "") == 200 })
	stored, classes := map[any]int{}, map[int]int{}
	for _, object := range tree.List(both[0].get(configMaps), "items") {
		for _, word := range tree.List(object, "metadata", "finalizers") {
			stored[word]++
		}
	}
	for i, code := range codes {
		classes[code]++
		if count := stored[word(i)]; count > 1 || code == 200 && count == 0 || code/100 == 4 && count > 0 {
			t.Errorf("write %d got %d, and is stored %d times", i, code, count)
		}
	}
	t.Log("replies by code: ", classes)
	if classes[200] < writes/10 || classes[409] == 0 || classes[504] == 0 {
		t.Error("the history lacks successes, conflicts or lost replies")
	}
}

func TestALargeObjectIsStoredWithoutItsOwners(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, command []string) {
		a := start(t, newStore(t).URL, command, nil)
		a.define("null")
		large := tree.Map{}
		for i := range 900 {
			large[fmt.Sprint(i, strings.Repeat("x", 1000))] = 1
		}
		a.want(201, "POST", things, thing("created", large))
		a.want(200, "MERGE", things+"/created/status", `{"status": {"a": 1}}`)
		a.want(201, "POST", things, thing("patched", 1))
		if tree.Has(tree.Literal(a.want(200, "MERGE", things+"/patched", thing("patched", large))), "metadata", "managedFields") {
			t.Error("the owners were kept")
		}
		if code := a.code("APPLY", things+"/applied?fieldManager=a", thing("applied", large)); code < 400 {
			t.Error("an apply has lost its owners: ", code)
		}
	})
}
