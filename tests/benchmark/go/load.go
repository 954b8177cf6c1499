package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	fillWorkers   = 256
	keysPerCreate = 20
)

func key(number int) string {
	return fmt.Sprintf("/%d/%d", number / *children, number%*children)
}

func randomKey() string { return key(rand.IntN(*keys)) }

func milliseconds(duration time.Duration) float64 { return duration.Seconds() * 1000 }

// runWorkers spreads workers over the clients, waits for all, and returns one of their errors.
func runWorkers(clients []client, count int, work func(worker int, c client) error) error {
	return inParallel(count, count, func(worker int) error { return work(worker, clients[worker%len(clients)]) })
}

func fill(clients []client) error {
	var parents []string
	shares := make([][]string, fillWorkers)
	for number := range *keys {
		if number%*children == 0 {
			parents = append(parents, fmt.Sprintf("/%d", len(parents)))
		}
		shares[number%fillWorkers] = append(shares[number%fillWorkers], key(number))
	}
	if err := clients[0].create(parents, nil); err != nil {
		return err
	}

	value := make([]byte, *valueBytes)
	return runWorkers(clients, fillWorkers, func(worker int, c client) error {
		for chunk := range slices.Chunk(shares[worker], keysPerCreate) {
			if err := c.create(chunk, value); err != nil {
				return err
			}
		}
		return nil
	})
}

// load fails if any request fails, so that errors never count as speed.
func load(clients []client, measured window, step request) (figures, error) {
	length := make(chan time.Duration, 1)
	go func() {
		<-measured.begun
		start := time.Now()
		<-measured.ended
		length <- time.Since(start)
	}()

	byWorker := make([][]time.Duration, *workers)
	err := runWorkers(clients, *workers, func(worker int, c client) error {
		for {
			sent := time.Now()
			if err := step(worker, c); err != nil || isClosed(measured.ended) {
				return err
			}
			if isClosed(measured.begun) {
				byWorker[worker] = append(byWorker[worker], time.Since(sent))
			}
		}
	})
	if err != nil {
		return nil, err
	}

	latencies := slices.Concat(byWorker...)
	if len(latencies) == 0 {
		return nil, errors.New("no request was answered")
	}
	slices.Sort(latencies)
	percentile := func(share float64) float64 {
		return milliseconds(latencies[int(share*float64(len(latencies)))])
	}
	return figures{
		"per_second": float64(len(latencies)) / (<-length).Seconds(),
		"median_ms":  percentile(0.5),
		"p99_ms":     percentile(0.99),
		"p999_ms":    percentile(0.999),
	}, nil
}

// readOrWrite returns the request for a random key.
func readOrWrite() request {
	value := make([]byte, *valueBytes)
	return func(_ int, c client) error { return requestKey(c, value) }
}

func requestKey(c client, value []byte) error {
	chosen := randomKey()
	if rand.IntN(100) >= *readPercent {
		return c.write(chosen, value)
	}
	found, err := c.read(chosen)
	if err == nil && len(found) != len(value) {
		return fmt.Errorf("%s has %d bytes instead of %d", chosen, len(found), len(value))
	}
	return err
}
