package access

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"mainstay.dev/tests/interop/judge/servers"
)

const (
	// Scenarios that run at the same time.
	workers = 6
	// Longest wait for a write to take effect.
	waitTimeout = 60 * time.Second

	applyPatch     = "application/apply-patch+yaml"
	strategicPatch = "application/strategic-merge-patch+json"
)

// A verdict is a server's outcome for one request.
type verdict struct {
	Code     int      `json:"code"`
	Message  string   `json:"message,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Result   string   `json:"result,omitempty"`
	// Whether a secret's bytes were written in plaintext.
	Exposed bool `json:"exposed,omitempty"`
}

func (v verdict) String() string { return text(v) }

// A record is a verdict with the case that it belongs to.
type record struct {
	Case string `json:"case"`
	// A hash of the request, which shows when a recording is older than the generator.
	Request string `json:"request"`
	verdict
	shown string
}

type exchange struct {
	id       string
	response object
	verdict  verdict
}

func text(value any) string {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err)
	}
	return strings.TrimSpace(out.String())
}

func recordOf(id string, request any, found verdict) record {
	shown, hash := text(request), fnv.New32a()
	hash.Write([]byte(shown))
	return record{id, fmt.Sprintf("%08x", hash.Sum32()), found, shown}
}

// run sends all steps of a family, and returns their verdicts in the order of the scenarios.
func (s *server) run(f family) []record {
	exchanges := make([][]*exchange, len(f.scenarios))
	phases := 0
	for _, own := range f.scenarios {
		phases = max(phases, len(own.phases))
	}
	for phase := range phases {
		inParallel(len(f.scenarios), func(index int) {
			if own := f.scenarios[index]; phase < len(own.phases) {
				for number, next := range own.phases[phase] {
					exchanges[index] = append(exchanges[index], s.send(fmt.Sprintf("%s/%d.%d", own.name, phase, number), next))
				}
			}
		})
		if phase+1 < phases {
			s.settle(f, phase)
		}
	}
	for _, next := range f.teardown {
		s.send("teardown", next)
	}
	s.audited = nil
	var records []record
	for index, own := range f.scenarios {
		for number, sent := range slices.Concat(own.phases...) {
			done := exchanges[index][number]
			if sent.inspect != nil {
				done.verdict = sent.inspect(s, done)
			}
			records = append(records, recordOf(done.id, sent, done.verdict))
		}
	}
	return records
}

func inParallel(count int, work func(index int)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, workers)
	for index := range count {
		slots <- struct{}{}
		running.Go(func() { work(index); <-slots })
	}
	running.Wait()
}

// settle waits until the writes of a phase are in effect.
func (s *server) settle(f family, phase int) {
	if f.barrier != nil {
		for _, next := range f.barrier(phase) {
			s.send("barrier", next)
		}
	}
	if s.isReal {
		// The real server's admission plugins read from informers, whose progress cannot be observed.
		time.Sleep(2 * time.Second)
		return
	}
	// A consistent list waits for the cache that admission reads.
	for _, path := range []string{"/api/v1/configmaps", "/api/v1/nodes", "/api/v1/pods"} {
		s.send("barrier", get(path+"?limit=1"))
	}
}

func (s *server) send(id string, next step) *exchange {
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		done := s.sendOnce(id, next)
		if strings.Contains(done.verdict.String(), next.Until) {
			return done
		}
		if time.Now().After(deadline) {
			s.t.Errorf("%s: waited in vain for %q: %s", text(next), next.Until, done.verdict)
			return done
		}
	}
}

func (s *server) sendOnce(id string, next step) *exchange {
	var body io.Reader
	if next.Body != nil {
		body = strings.NewReader(s.withUIDs(s.hooks.fillIn(text(next.Body))))
	}
	request, err := http.NewRequest(next.Method, s.URL+next.Path, body)
	if err != nil {
		panic(err)
	}
	request.Header.Set("Content-Type", "application/json")
	if next.Method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	// The audit log shows the user agent, so its lines can be assigned to their steps.
	request.Header.Set("User-Agent", "judge/"+id)
	if next.User != anonymous {
		request.Header.Set("Authorization", "Bearer "+tokenOf(next.User))
	}
	if next.Signed != nil {
		request.Header.Set("Authorization", "Bearer "+next.Signed.text(s.hooks))
	}
	for _, header := range next.Header {
		if header[0] == "Content-Type" {
			request.Header.Del(header[0])
		}
		request.Header.Add(header[0], header[1])
	}
	done := &exchange{id: id}
	client := *s.clientFor(next)
	client.Timeout = cmp.Or(next.timeout, client.Timeout)
	response, err := client.Do(request)
	if err != nil {
		if !next.MayAbort {
			s.t.Errorf("%s: %v", id, err)
		}
		done.verdict.Code = servers.Aborted
		return done
	}
	defer response.Body.Close()
	if next.observe != nil {
		done.verdict = next.observe(response)
		return done
	}
	if next.Classified {
		done.verdict = s.classOf(response.Header)
		return done
	}
	// Some paths answer with plain text, and a watch answers with several objects. Such bodies are not judged.
	if all, err := io.ReadAll(response.Body); err == nil {
		_ = json.Unmarshal(all, &done.response)
	} else if next.MayAbort {
		done.verdict.Code = servers.Aborted
		return done
	}
	done.verdict = judge(next, response, done.response)
	return done
}

var uidOf = regexp.MustCompile(`"\$UID [^"]*"`)

// withUIDs replaces each "$UID PATH" by the UID of the object at that path of the core API.
func (s *server) withUIDs(body string) string {
	return uidOf.ReplaceAllStringFunc(body, func(found string) string {
		stored := s.sendOnce("uid", get("/api/v1/"+strings.Trim(found[len(`"$UID `):], `"`)))
		uid, _ := at(stored.response, "metadata.uid").(string)
		return text(cmp.Or(uid, "none"))
	})
}

func judge(sent step, response *http.Response, body object) verdict {
	found := verdict{Code: response.StatusCode}
	if sent.MayExist && found.Code == http.StatusConflict {
		return verdict{Code: http.StatusCreated}
	}
	for _, warning := range response.Header.Values("Warning") {
		found.Warnings = append(found.Warnings, withoutChance(strings.TrimPrefix(warning, "299 - ")))
	}
	slices.Sort(found.Warnings)
	if found.Code >= 400 {
		message, _ := body["message"].(string)
		found.Message = withoutChance(message)
		if sent.Unordered {
			found.Message = sortedLists(found.Message)
		}
	} else if len(sent.Keep) > 0 {
		kept := object{}
		for _, field := range sent.Keep {
			if value := at(body, field); value != nil {
				kept[field] = value
			}
			if items, isList := kept[field].(list); isList && sent.Unordered {
				kept[field] = sortedSet(items)
			}
		}
		found.Result = withoutChance(text(kept))
	}
	return found
}

// at returns the value at a dotted path. At a list, the rest of the path is applied to each item.
func at(value any, path string) any {
	field, rest, hasMore := strings.Cut(path, ".")
	switch value := value.(type) {
	case object:
		if hasMore {
			return at(value[field], rest)
		}
		return value[field]
	case list:
		return repeat(len(value), func(index int) any { return at(value[index], path) })
	}
	return nil
}

var (
	generated = regexp.MustCompile(`(kube-api-access|generated)-[a-z0-9]{5}`)
	uid       = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	port      = regexp.MustCompile(`127\.0\.0\.1:\d+`)
	bracketed = regexp.MustCompile(`\[[^\[\]]*\]`)
)

// withoutChance replaces the parts of a message that differ between two runs on one server.
func withoutChance(message string) string {
	message = generated.ReplaceAllString(message, "$1-*")
	return port.ReplaceAllString(uid.ReplaceAllString(message, "UID"), "HOST")
}

// sortedLists sorts the items of each `[a, b]` in a message.
func sortedLists(message string) string {
	return bracketed.ReplaceAllStringFunc(message, func(found string) string {
		items := strings.Split(found[1:len(found)-1], ", ")
		slices.Sort(items)
		return "[" + strings.Join(items, ", ") + "]"
	})
}

func sortedSet(items list) []json.RawMessage {
	var texts []string
	for _, item := range items {
		texts = append(texts, text(item))
	}
	slices.Sort(texts)
	sorted := []json.RawMessage{}
	for _, item := range slices.Compact(texts) {
		sorted = append(sorted, json.RawMessage(item))
	}
	return sorted
}
