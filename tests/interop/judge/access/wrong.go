package access

// A kubelet and an aggregated server that answer wrongly. The name of the pod or of the object describes the answer.

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/servers"
)

// The body of each wrong answer.
const backendText = "<p>from the backend</p>"

type wrongAnswer struct{ code, header, framing string }

var (
	wrongName = regexp.MustCompile(`/wrong-(\d+)-([a-z]+)-([a-z]+)`)
	// HOST stands for the backend itself, which answers a request for that location with 200.
	wrongHeaders = map[string]string{
		"plain":    "Content-Type: text/plain",
		"html":     "Content-Type: text/html",
		"location": "Content-Type: text/plain\r\nLocation: https://HOST/apis/elsewhere",
		"relative": "Content-Type: text/plain\r\nLocation: /apis/elsewhere",
		"cookie":   "Content-Type: text/plain\r\nSet-Cookie: a=b\r\nRefresh: 0",
		"hop":      "Content-Type: text/plain\r\nConnection: X-Private\r\nX-Private: 1\r\nProxy-Authenticate: Basic",
		"upgrade":  "Content-Type: text/plain\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1",
	}
	// The headers whose arrival at the client belongs to the verdict.
	observedHeaders = []string{"Location", "Set-Cookie", "Refresh", "X-Private", "Proxy-Authenticate"}
)

func (d dice) wrongAnswer() string {
	code := d.word("101", "200", "200", "204", "206", "300", "301", "302", "304", "307", "308", "400", "401", "404", "500", "503")
	header := d.word("plain", "html", "location", "location", "relative", "cookie", "hop", "upgrade")
	framing := d.word("length", "length", "length", "chunks", "close", "short", "badchunk", "lengths", "garbage", "silent")
	return fmt.Sprintf("wrong-%s-%s-%s", code, header, framing)
}

func wrongAnswerIn(path string) (wrongAnswer, bool) {
	parts := wrongName.FindStringSubmatch(path)
	if parts == nil {
		return wrongAnswer{}, false
	}
	return wrongAnswer{parts[1], parts[2], parts[3]}, true
}

func (a wrongAnswer) send(w http.ResponseWriter, r *http.Request) {
	// Closing a connection with unread bytes would reset it.
	_, _ = io.Copy(io.Discard, r.Body)
	connection, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer connection.Close()
	head := "HTTP/1.1 " + a.code + " Wrong\r\n" + strings.ReplaceAll(wrongHeaders[a.header], "HOST", r.Host) + "\r\n"
	// Without this header, a server could send its next request on the connection that is about to close.
	if !strings.Contains(head, "Connection:") {
		head += "Connection: close\r\n"
	}
	sized := fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(backendText), backendText)
	chunk := fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n", len(backendText), backendText)
	_, _ = io.WriteString(connection, map[string]string{
		"length":   head + sized,
		"chunks":   head + chunk + "0\r\n\r\n",
		"close":    head + "\r\n" + backendText,
		"short":    head + "Content-Length: 1000\r\n\r\n" + backendText,
		"badchunk": head + chunk + "zz\r\n",
		"lengths":  head + "Content-Length: 1\r\n" + sized,
		"garbage":  backendText + "\r\n\r\n",
		"silent":   "",
	}[a.framing])
}

// observeRelayed keeps the parts of a backend's answer that have reached the client.
func observeRelayed(response *http.Response) verdict {
	body, err := io.ReadAll(response.Body)
	// A client follows a redirect whatever its body is.
	isRedirect := response.StatusCode/100 == 3 && response.Header.Get("Location") != ""
	// It depends on timing whether a server reports a broken answer, or breaks its own.
	if err != nil && !isRedirect || response.StatusCode >= 500 && string(body) != backendText {
		return verdict{Code: servers.Aborted}
	}
	var arrived []string
	for _, name := range observedHeaders {
		if response.Header.Get(name) != "" {
			arrived = append(arrived, name)
		}
	}
	if strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") {
		arrived = append(arrived, "html")
	}
	if string(body) == backendText {
		arrived = append(arrived, "body")
	}
	return verdict{Code: response.StatusCode, Result: strings.Join(arrived, " ")}
}

func wrongFamily(seed uint64, size int) family {
	return family{name: "wrong", scenarios: scenarios(seed, "wrong", size, func(d dice, name string) [][]step {
		group := name + ".example.com"
		setup := slices.Concat(namespace(name, nil), loopbackAPI(name, group), []step{loopbackNode(name)})
		var pods []string
		for index := range 8 {
			pods = append(pods, fmt.Sprint(d.wrongAnswer(), "-", index))
			setup = append(setup, post(core(name, "pods"), named(pods[index], object{"spec": merged(podSpec(), object{"nodeName": name})})))
		}
		available := get("/apis/" + group + "/v1").until("things").keep("resources.name")
		return [][]step{setup, {available}, steps(30, func(int) step {
			upgraded := func(path string) step {
				return step{Method: d.word("GET", "POST"), Path: path}.with("Connection", "Upgrade").with("Upgrade", "SPDY/3.1")
			}
			pod, thing := core(name, "pods/"+d.word(pods...)), grouped(group+"/v1", name, "things/"+d.wrongAnswer())
			stream := upgraded(pod + d.word("/exec?command=ls&stdout=true", "/attach?stdout=true", "/portforward?ports=80"))
			next := pick(d, stream, stream, get(pod+"/log"), get(thing), post(thing, object{}), upgraded(thing))
			next.MayAbort = true
			next.observe = observeRelayed
			return next
		})}
	})}
}
