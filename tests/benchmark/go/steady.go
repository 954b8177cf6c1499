package main

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// 200 writes a second.
	writeInterval = 5 * time.Millisecond
	// The measurement continues until this many writes from after the window have succeeded. So it
	// includes the election, and a second gap soon after it.
	writesAfterRecovery = 600
	recoveryLimit       = time.Minute
)

// A record has the results of the writes.
type record struct {
	sync.Mutex
	acknowledged []time.Time
	failed       int
	afterWindow  int
}

func (r *record) add(err error, isAfterWindow bool) {
	r.Lock()
	defer r.Unlock()
	if err != nil {
		r.failed++
		return
	}
	r.acknowledged = append(r.acknowledged, time.Now())
	if isAfterWindow {
		r.afterWindow++
	}
}

func (r *record) hasRecovered() bool {
	r.Lock()
	defer r.Unlock()
	return r.afterWindow >= writesAfterRecovery
}

// steady measures a fault that happens in the window. A write has failed if the library returns an
// error. No write is repeated.
func steady(clients []client, measured window) (figures, error) {
	var results record
	var writes sync.WaitGroup
	value := make([]byte, *valueBytes)
	start := time.Now()
	windowStart := start
	var last time.Time
	for number := 0; !results.hasRecovered(); number++ {
		time.Sleep(time.Until(start.Add(time.Duration(number) * writeInterval)))
		last = time.Now()
		if !isClosed(measured.begun) {
			windowStart = last
		}
		if last.Sub(windowStart) > recoveryLimit {
			return nil, fmt.Errorf("writes did not resume within %v", recoveryLimit)
		}
		isAfterWindow := isClosed(measured.ended)
		writes.Go(func() {
			results.add(clients[number%len(clients)].write(randomKey(), value), isAfterWindow)
		})
	}
	writes.Wait()
	return figures{
		"gap_ms":        milliseconds(longestGap(results.acknowledged, windowStart, last)),
		"failed_writes": float64(results.failed),
	}, nil
}

// longestGap returns the longest time from start to end without one of the ascending moments.
func longestGap(moments []time.Time, start, end time.Time) time.Duration {
	var longest time.Duration
	previous := start
	for _, moment := range slices.Concat(moments, []time.Time{end}) {
		if moment.After(start) && !moment.After(end) {
			longest = max(longest, moment.Sub(previous))
			previous = moment
		}
	}
	return longest
}
