package starter

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"time"
)

const (
	// interval is the pause between two checks, and timedInterval is the shortest one with Options.IsTimed.
	interval, timedInterval = 20 * time.Millisecond, 2 * time.Millisecond
	// checkTimeout is the maximum duration of one check. A server may accept connections long before it answers.
	checkTimeout = 10 * time.Second
)

// Check returns nil if a process is ready, and otherwise the reason.
type Check func(ctx context.Context) error

// Await repeats a check until it succeeds. It fails, with the end of the log, if the process exits first, if the
// timeout expires, or if the context ends.
func (p *Process) Await(ctx context.Context, timeout time.Duration, check Check) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for begun := time.Now(); ; {
		once, cancel := context.WithTimeout(ctx, checkTimeout)
		err := check(once)
		cancel()
		if err == nil {
			return nil
		}
		pause := interval
		if p.isTimed {
			pause = max(timedInterval, time.Since(begun)/100)
		}
		select {
		case <-p.exited:
			return fmt.Errorf("the process ended before it was ready: %v\n%s", p.Cmd.ProcessState, p.Report())
		case <-ctx.Done():
			return fmt.Errorf("not ready after %s: %w\n%s", time.Since(begun).Round(time.Second), err, p.Report())
		case <-time.After(pause):
		}
	}
}

// AwaitLog waits until the log matches a regular expression, and returns the last group of the first match.
func (p *Process) AwaitLog(ctx context.Context, timeout time.Duration, pattern string) (string, error) {
	expression := regexp.MustCompile(pattern)
	var groups []string
	err := p.Await(ctx, timeout, func(context.Context) error {
		if groups = expression.FindStringSubmatch(p.Log()); groups == nil {
			return fmt.Errorf("the log does not match %q", pattern)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return groups[len(groups)-1], nil
}

// AwaitAPI waits until Mainstay's API server has printed its address and is ready. It returns HOST:PORT.
func (p *Process) AwaitAPI(ctx context.Context, timeout time.Duration, token string) (string, error) {
	address, err := p.AwaitLog(ctx, timeout, `the Kubernetes API is served at https://(\S+)\n`)
	if err != nil {
		return "", err
	}
	return address, p.Await(ctx, timeout, Serves("https://"+address+"/readyz", token))
}

// Listens checks that a connection is accepted.
func Listens(network, address string) Check {
	return func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// prober talks only to servers that this program has started, so it need not verify their new certificates.
var prober = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// Serves checks that a page has the status 200. A token that is not empty is sent as a bearer token.
func Serves(url, token string) Check {
	return func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		if token != "" {
			request.Header.Set("Authorization", "Bearer "+token)
		}
		response, err := prober.Do(request)
		if err != nil {
			return err
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s: %s", url, response.Status, body)
		}
		// An idle connection would show in the server's metrics, and delay its stop.
		prober.CloseIdleConnections()
		return nil
	}
}
