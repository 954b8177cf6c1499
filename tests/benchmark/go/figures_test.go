package main

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

// A server that answers a write after 1 ms, and has an outage.
type serverWithOutage struct {
	client
	from, until time.Time
	holdsWrites bool
}

func (s serverWithOutage) write(string, []byte) error {
	time.Sleep(time.Millisecond)
	if now := time.Now(); now.After(s.from) && now.Before(s.until) {
		if !s.holdsWrites {
			return errors.New("no leader")
		}
		time.Sleep(time.Until(s.until))
	}
	return nil
}

// measureOutage lets an outage begin in a window that lasts from 1 s to 2 s.
func measureOutage(measure func([]client, window) (figures, error), length time.Duration, holdsWrites bool) (figures, error) {
	from := time.Now().Add(1500 * time.Millisecond)
	measured := window{make(chan struct{}), make(chan struct{})}
	time.AfterFunc(time.Second, func() { close(measured.begun) })
	time.AfterFunc(2*time.Second, func() { close(measured.ended) })
	// All goroutines must end before the simulated time does.
	defer time.Sleep(time.Minute)
	return measure([]client{serverWithOutage{nil, from, from.Add(length), holdsWrites}}, measured)
}

func TestTheGapAndTheFailedWritesAreThoseOfTheOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for holdsWrites, failed := range map[bool]float64{false: 2000, true: 0} {
			found, err := measureOutage(steady, 10*time.Second, holdsWrites)
			if err != nil || math.Abs(found["gap_ms"]-10_000) > 10 || found["failed_writes"] != failed {
				t.Error(holdsWrites, found, err)
			}
		}
	})
}

func loadKeys(clients []client, measured window) (figures, error) {
	return load(clients, measured, readOrWrite())
}

func TestALoadCountsOnlyTheRepliesInItsWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		found, err := measureOutage(loadKeys, 250*time.Millisecond, true)
		if err != nil || math.Abs(found["per_second"]-750) > 3 || found["median_ms"] != 1 {
			t.Error(found, err)
		}
	})
}

func TestAServerThatKeepsFailingHasNoFigures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if found, err := measureOutage(steady, time.Hour, false); err == nil {
			t.Error(found)
		}
		if found, err := measureOutage(loadKeys, time.Hour, false); err == nil {
			t.Error(found)
		}
	})
}
