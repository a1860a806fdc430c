package trust

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// markOf is in each secret, near its start and its end, so that a shortened one is found too. Each case has its own, because a
// command may list the keys that another case has stored below its secret.
func markOf(number int) string { return fmt.Sprintf("5ec2e%05x", number) }

// password has no shape. It is known as one because a variable has it too.
func password(mark string) string { return "p" + mark + "!" }

func secrets(mark string) map[string]string {
	return map[string]string{
		"backup key":     strings.ToUpper("age-secret-key-1" + mark + strings.Repeat("q", 38) + mark),
		"private key":    "-----BEGIN PRIVATE KEY-----\nMIGH" + mark + strings.Repeat("A", 50) + "\n" + strings.Repeat("B", 30) + mark + "\n-----END PRIVATE KEY-----",
		"key in base64":  "Q" + mark + strings.Repeat("Zz", 10) + "+" + mark + "A=",
		"key in hex":     mark + strings.Repeat("1b", 22) + mark,
		"token":          "eyJhbGciOiJFUzI1NiJ9.eyJ" + mark + ".c2ln" + mark,
		"URL with login": "http://ann:u" + mark + "@127.0.0.1:2379",
		"password":       password(mark),
	}
}

// place is a flag of a program, and the way in which it gets the secret.
type place struct{ program, flag, way string }

// published are the flags whose values are names or keys, which programs show and store by design. A member refuses a private key
// even there; the other kinds could be names.
var published = []string{"name", "zone", "prefix", "dest-prefix", "for-user"}

// subcommands returns the names in rows of a help page such as "  get   Reads a key".
func subcommands(help string) []string {
	return slices.DeleteFunc(captures(`(?m)^  ([a-z][a-z-]*)  `, help), func(name string) bool { return name == "help" })
}

// valued returns the flags in rows such as "  -w, --write-out string   the format".
func valued(help string) []string { return captures(`(?m)^ +(?:-\w, )?--(\S+) \S+  `, help) }

func captures(pattern, text string) (all []string) {
	for _, found := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, found[1])
	}
	return all
}

func (s *site) places() (places []place) {
	add := func(program, flag string, ways ...string) {
		for _, way := range ways {
			if way != "file" || regexp.MustCompile(`file|cert|key|config|ca$|log$|from`).MatchString(flag) {
				places = append(places, place{program, flag, way})
			}
		}
	}
	for _, program := range []string{"server", "apiserver", "grpc-proxy start", "gateway start"} {
		for _, flag := range captures(`(?m)^ +--([a-z][a-z0-9-]+)`, s.run(program+" --help")) {
			add(program, flag, "flag", "file")
			if program == "server" {
				add(program, flag, "ETCD_", "configuration")
			}
		}
	}
	for _, tool := range []string{"mainstay", "etcdctl", "etcdutl"} {
		prefix := strings.TrimPrefix(tool+" ", "mainstay ")
		top := s.run(prefix + "--help")
		shared := valued(top)
		if tool == "etcdctl" {
			shared = valued(s.run("etcdctl options"))
		}
		for ahead := subcommands(top); len(ahead) > 0; ahead = ahead[1:] {
			command := ahead[0]
			if slices.Contains([]string{"server", "demo", "apiserver", "etcdctl", "etcdutl"}, command) {
				continue
			}
			help := s.run(prefix + command + " --help")
			for _, below := range subcommands(help) {
				ahead = append(ahead, command+" "+below)
			}
			for _, flag := range valued(help) {
				// The flags that all commands share are tried with one of them.
				if !slices.Contains(shared, flag) {
					add(prefix+command, flag, "flag", "file")
				} else if command == "get" || command == "hashkv" {
					add(prefix+command, flag, "flag", "file", strings.ToUpper(tool)+"_")
				}
			}
		}
	}
	for _, program := range []string{"", "server", "apiserver", "fleet", "kv import", "cert show", "etcdctl", "etcdutl snapshot status", "bbolt info"} {
		places = append(places, place{program, "", "flag"}, place{program, "", "file"})
	}
	return places
}

// TestSecrets gives a secret of each kind to every flag, variable and file, or to one of TRUST_SAMPLE of them.
func TestSecrets(t *testing.T) {
	t.Parallel()
	if !harness.Inside(t) {
		return
	}
	s := newSite(t, 0)
	// A secret may be taken for a host name. The namespace has no route, and its resolver is on its own loopback.
	s.write("resolv.conf", []byte("nameserver 127.0.0.1\n"))
	s.check(syscall.Mount(s.path("resolv.conf"), "/etc/resolv.conf", "", syscall.MS_BIND, ""))
	store := starter.Run(t, exec.Command(s.binary, "server", "--data-dir", s.path("store")))
	s.awaitLog(&machine{process: store}, ready)

	// Most cases wait, for a start or for a server that is not there.
	idle := make(chan worker, 6)
	for n := range cap(idle) {
		idle <- worker{&site{T: t, dir: t.TempDir(), binary: s.binary}, fmt.Sprint("127.0.1.", n+1)}
	}
	var cases sync.WaitGroup
	defer cases.Wait()
	known := place{"server", "backup-encrypt-to", "ETCD_"}
	first := markOf(0)
	s.check(unless(strings.Contains(worker{s, "127.0.0.2"}.output(known, "x"+first, first), first), "the test does not see what a program quotes"))
	places, tried := s.places(), 0
	s.check(unless(len(places) > 800 && slices.Contains(places, known), "only %d places were found", len(places)))
	for _, at := range places {
		for _, kind := range slices.Sorted(maps.Keys(secrets(first))) {
			isRefused := at.program == "server" && strings.HasSuffix(kind, " key")
			// A new flag does not change which other cases are drawn.
			draw := int(crc32.ChecksumIEEE(fmt.Append(nil, at, kind))) + number("TRUST_SEED", 0)
			if draw%number("TRUST_SAMPLE", 150) > 0 && at != known || slices.Contains(published, at.flag) && !isRefused {
				continue
			}
			tried++
			w, mark := <-idle, markOf(tried)
			cases.Go(func() {
				defer func() { idle <- w }()
				if out := w.output(at, secrets(mark)[kind], mark); strings.Contains(strings.ToLower(out), mark) {
					leak := regexp.MustCompile(`(?i).{0,120}` + mark + `.{0,40}`)
					t.Errorf("%v shows a %s: %s", at, kind, leak.FindString(out))
				}
			})
		}
	}
	t.Logf("%d cases in %d places", tried, len(places))
}

// worker has a directory and an address for one case at a time.
type worker struct {
	*site
	host string
}

func (s worker) url() string { return "http://" + s.host + ":3379" }

// output returns all that a program prints or serves.
func (s worker) output(at place, secret, mark string) string {
	s.check(os.RemoveAll(s.path("case")))
	s.write("case/given", []byte(secret+"\n"))
	settings := maps.Clone(map[string]map[string]string{
		"server":           {"listen-client-urls": s.url(), "advertise-client-urls": s.url(), "listen-peer-urls": "http://" + s.host + ":3380"},
		"apiserver":        {"etcd-servers": "http://127.0.0.1:2379", "cert-dir": "api", "bind-address": s.host},
		"grpc-proxy start": {"endpoints": "127.0.0.1:2379", "listen-addr": s.host + ":3379"},
		"gateway start":    {"listen-addr": s.host + ":3379"},
	}[at.program])
	delete(settings, at.flag)
	args, variables := strings.Fields(at.program), []string{"HOME=" + s.path("case"), "TMPDIR=" + s.path("case"), "SHOP_PASSWORD=" + password(mark)}
	for name, value := range settings {
		args = append(args, "--"+name+"="+value)
	}
	flag := strings.TrimPrefix("--"+at.flag+"=", "--=")
	switch at.way {
	case "flag":
		args = append(args, flag+secret)
	case "file":
		args = append(args, flag+"given")
	case "configuration":
		settings[at.flag] = secret
		text, _ := json.MarshalIndent(settings, "", " ")
		s.write("case/given", text)
		args = []string{"server", "--config-file=given"}
	default:
		variables = append(variables, at.way+strings.ToUpper(strings.ReplaceAll(at.flag, "-", "_"))+"="+secret)
	}
	out := s.observe(args, variables)
	// A command checks its arguments before it uses its flags.
	for n, last := 0, out; n < 2 && regexp.MustCompile(`(?m)^Error: .*(arguments?|arg\(s\)|needs|missing)`).MatchString(last); n++ {
		args = append(args, "a")
		last = s.observe(args, variables)
		out += last
	}
	return out
}

// observe runs a program until it ends, serves, or has had its time.
func (s worker) observe(args, variables []string) string {
	cmd := exec.Command(s.binary, args...)
	cmd.Dir, cmd.Env = s.path("case"), variables
	process, err := starter.Start(cmd, starter.Options{Log: s.path("case/output")})
	s.check(err)
	defer process.Kill()
	_, _ = process.AwaitLog(s.Context(), 4*time.Second, "("+ready+"|(?i:is served at|listening|ready to proxy))")
	var served []byte
	if args[0] == "server" && process.Running() && strings.Contains(process.Log(), ready) {
		for _, path := range []string{"/metrics", "/debug/vars", "/mainstay/findings", "/mainstay/backup", "/mainstay/encryption"} {
			page, _ := get(nil, s.url()+path)
			served = append(served, page...)
		}
		_ = exec.CommandContext(harness.Context(s, time.Minute), s.binary, "debug", s.path("case/report"), "--endpoints", s.url()).Run()
		archive, _ := os.ReadFile(s.path("case/report"))
		if files, err := gzip.NewReader(bytes.NewReader(archive)); err == nil {
			content, _ := io.ReadAll(files)
			served = append(served, content...)
		}
	}
	return fmt.Sprintf("%s\n%s", process.Log(), served)
}
