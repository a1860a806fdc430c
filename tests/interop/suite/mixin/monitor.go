package mixin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
)

const (
	// job is the usual name of the scrape job for etcd, which the mixin's queries contain.
	job = "etcd"
	// scrapeInterval is the interval for which the mixin was written. The monitor's clock advances
	// by it at each scrape, however short the real interval is.
	scrapeInterval = 30 * time.Second
	scrapeTimeout  = 5 * time.Second
	// accepts is the default Accept header of Prometheus.
	accepts = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.5," +
		"application/openmetrics-text;version=0.0.1;q=0.4,text/plain;version=1.0.0;escaping=allow-utf-8;q=0.3," +
		"text/plain;version=0.0.4;q=0.2,*/*;q=0.1"
)

// monitor implements the parts of a Prometheus server that queries need: the scraped series with
// the labels of their targets, and the query engine.
type monitor struct {
	t      *testing.T
	engine *promql.Engine
	parser parser.Parser
	now    time.Time
	// series contains all series so far, keyed by their labels.
	series map[string]*series
	// down contains the error of the last scrape of each target, or nil.
	down map[string]error
}

// series is one time series.
type series struct {
	labels  labels.Labels
	samples []chunks.Sample
	target  string
}

func newMonitor(t *testing.T) *monitor {
	p := parser.NewParser(parser.Options{})
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 50_000_000, Timeout: time.Minute, LookbackDelta: 5 * time.Minute, Parser: p})
	t.Cleanup(func() { _ = engine.Close() })
	return &monitor{t: t, engine: engine, parser: p, now: time.Unix(1_700_000_000, 0), series: map[string]*series{}, down: map[string]error{}}
}

// scrape reads the metrics pages of all targets, given as HOST:PORT. Targets that do not answer are
// marked as down.
func (m *monitor) scrape(targets []string) {
	m.t.Helper()
	m.now = m.now.Add(scrapeInterval)
	for _, target := range targets {
		up := 1.0
		if m.down[target] = m.read(target); m.down[target] != nil {
			up = 0
		}
		m.add(labels.FromStrings(labels.MetricName, "up"), target, up)
		// Series that a target no longer reports are marked as stale.
		for _, s := range m.series {
			if last := s.samples[len(s.samples)-1]; s.target == target && last.T() < m.now.UnixMilli() && !value.IsStaleNaN(last.F()) {
				s.samples = append(s.samples, sample{m.now.UnixMilli(), math.Float64frombits(value.StaleNaN)})
			}
		}
	}
}

func (m *monitor) read(target string) error {
	ctx, cancel := context.WithTimeout(m.t.Context(), scrapeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target+"/metrics", nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", accepts)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s, %w", resp.Status, err)
	}
	p, err := textparse.New(page, resp.Header.Get("Content-Type"), labels.NewSymbolTable(), textparse.ParserOptions{})
	if err != nil {
		m.t.Fatalf("Prometheus takes no page of %s: %v", target, err)
	}
	for {
		entry, err := p.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			m.t.Fatalf("Prometheus does not understand the page of %s: %v", target, err)
		}
		if entry == textparse.EntrySeries {
			var own labels.Labels
			p.Labels(&own)
			_, _, v := p.Series()
			m.add(own, target, v)
		}
	}
}

// add stores a current value with the labels that Prometheus would add for the target.
func (m *monitor) add(own labels.Labels, target string, v float64) {
	if own.Has("job") || own.Has("instance") {
		m.t.Fatalf("%s has a label that Prometheus would rename", own)
	}
	b := labels.NewBuilder(own)
	b.Set("job", job).Set("instance", target)
	all := b.Labels()
	s := m.series[all.String()]
	if s == nil {
		s = &series{labels: all, target: target}
		m.series[all.String()] = s
	}
	s.samples = append(s.samples, sample{m.now.UnixMilli(), v})
}

// ask evaluates a query at the current time.
func (m *monitor) ask(text string) promql.Vector {
	m.t.Helper()
	q, err := m.engine.NewInstantQuery(m.t.Context(), m, nil, text, m.now)
	if err != nil {
		m.t.Fatalf("%s: %v", text, err)
	}
	defer q.Close()
	result := q.Exec(m.t.Context())
	v, err := result.Vector()
	if err != nil {
		m.t.Fatalf("%s: %v", text, err)
	}
	// The engine reuses the memory of the result when the query is closed.
	return append(promql.Vector{}, v...)
}

// selectors returns the series selectors of a query.
func (m *monitor) selectors(text string) []string {
	m.t.Helper()
	expr, err := m.parser.ParseExpr(text)
	if err != nil {
		m.t.Fatalf("%s: %v", text, err)
	}
	var found []string
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if selector, ok := node.(*parser.VectorSelector); ok {
			found = append(found, selector.String())
		}
		return nil
	})
	return found
}

// Querier gives the engine access to the scraped series.
func (m *monitor) Querier(_, _ int64) (storage.Querier, error) {
	return querier{storage.NoopQuerier(), m}, nil
}

// querier finds series. Its label methods come from the embedded querier, which the engine does not
// call.
type querier struct {
	storage.Querier
	m *monitor
}

// Select returns the matching series.
func (q querier) Select(_ context.Context, _ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	set := &seriesSet{SeriesSet: storage.EmptySeriesSet()}
next:
	for _, s := range q.m.series {
		for _, m := range matchers {
			if !m.Matches(s.labels.Get(m.Name)) {
				continue next
			}
		}
		set.rest = append(set.rest, storage.NewListSeries(s.labels, s.samples))
	}
	return set
}

// seriesSet iterates over series. The embedded empty set provides the functions for errors and
// warnings.
type seriesSet struct {
	storage.SeriesSet
	at   storage.Series
	rest []storage.Series
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.at, s.rest = s.rest[0], s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series { return s.at }

// sample is a value with its time.
type sample struct {
	t int64
	v float64
}

func (s sample) T() int64                      { return s.t }
func (s sample) ST() int64                     { return 0 }
func (s sample) F() float64                    { return s.v }
func (s sample) H() *histogram.Histogram       { return nil }
func (s sample) FH() *histogram.FloatHistogram { return nil }
func (s sample) Type() chunkenc.ValueType      { return chunkenc.ValFloat }
func (s sample) Copy() chunks.Sample           { return s }
