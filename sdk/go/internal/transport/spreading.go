package transport

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	surveyInterval = 500 * time.Millisecond
	surveyTimeout  = 2 * time.Second
	// A node's latency is the least of this many health checks, since load only ever adds time.
	latencySamples = 16
	// A node is near if it takes at most a quarter longer than the nearest, plus this margin.
	nearMargin = 10 * time.Millisecond

	// noChoice leaves a call to the preferred node.
	noChoice = -1
)

// A spreader spreads concurrent cryptographic calls over the nearest ready nodes.
type spreader struct {
	lifetime context.Context

	mu       sync.Mutex
	loads    []nodeLoad
	inFlight int
	turn     int
}

type nodeLoad struct {
	node     *node
	inFlight int
	// Empty unless the node is ready.
	latencies []time.Duration
	surveyDue time.Time
}

func newSpreader(lifetime context.Context, nodes []*node) *spreader {
	s := &spreader{lifetime: lifetime}
	for _, node := range nodes {
		s.loads = append(s.loads, nodeLoad{node: node})
	}
	return s
}

// begin counts a call as in flight until end. It chooses a node only if other calls are in flight too.
func (s *spreader) begin() (position int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	position = noChoice
	if s.inFlight > 0 && len(s.loads) > 1 {
		s.startSurveys()
		position = s.choose()
	}
	s.count(position, 1)
	return position
}

func (s *spreader) end(position int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count(position, -1)
}

// exclude spreads no calls to a node until it has passed a health check.
func (s *spreader) exclude(position int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loads[position].latencies = nil
}

func (s *spreader) count(position, change int) {
	s.inFlight += change
	if position != noChoice {
		s.loads[position].inFlight += change
	}
}

func (s *spreader) choose() int {
	var candidates []int
	nearest := surveyTimeout
	for position, load := range s.loads {
		if load.latencies != nil {
			candidates = append(candidates, position)
			nearest = min(nearest, slices.Min(load.latencies))
		}
	}

	candidates = slices.DeleteFunc(candidates, func(position int) bool {
		return slices.Min(s.loads[position].latencies) > nearest+nearest/4+nearMargin
	})

	// Calls pile up at a node that hangs, so none gets more than one and a half times its share.
	near := len(candidates)
	candidates = slices.DeleteFunc(candidates, func(position int) bool {
		return 2*near*s.loads[position].inFlight > 3*s.inFlight
	})
	if len(candidates) == 0 {
		return noChoice
	}

	s.turn = (s.turn + 1) % len(candidates)
	return candidates[s.turn]
}

func (s *spreader) startSurveys() {
	now := time.Now()
	for i := range s.loads {
		if load := &s.loads[i]; now.After(load.surveyDue) {
			load.surveyDue = now.Add(2 * surveyTimeout)
			go s.survey(load)
		}
	}
}

func (s *spreader) survey(load *nodeLoad) {
	found, latency := load.node.checkHealth(s.lifetime, surveyTimeout)

	s.mu.Lock()
	defer s.mu.Unlock()

	load.surveyDue = time.Now().Add(surveyInterval)
	if found != ready {
		load.latencies = nil
		return
	}
	load.latencies = append(load.latencies, latency)
	load.latencies = load.latencies[max(0, len(load.latencies)-latencySamples):]
}
