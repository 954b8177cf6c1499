package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/go-zookeeper/zk"
	etcd "go.etcd.io/etcd/client/v3"
)

// A request is one step of a worker, whose latency is measured.
type request func(worker int, c client) error

// An application creates its nodes, and returns its request and the sessions that it has opened.
type application func(clients []client) (request, []client, error)

var applications = map[string]application{
	"lists":      lists,
	"clickhouse": clickHouse,
	"pinot":      pinot,
	"registry":   registry,
}

var openACL = zk.WorldACL(zk.PermAll)

func session(c client) *zk.Conn { return c.(zooKeeperClient).conn }

// createInTurns creates the parents, and then one child of each in turn, as in a tree that has aged.
func createInTurns(clients []client, parents []string, children int, name func(int) string) error {
	if err := clients[0].create(parents, nil); err != nil {
		return err
	}
	return runWorkers(clients, fillWorkers, func(worker int, c client) error {
		for number := worker; number < children*len(parents); number += fillWorkers {
			path := parents[number%len(parents)] + "/" + name(number/len(parents))
			if err := c.create([]string{path}, make([]byte, *valueBytes)); err != nil {
				return err
			}
		}
		return nil
	})
}

// syncAll returns once each client's member has applied all earlier writes.
func syncAll(clients []client) error {
	return runWorkers(clients, len(clients), func(_ int, c client) error { return c.sync() })
}

func expectCount(path string, count, expected int) error {
	if count != expected {
		return fmt.Errorf("%s has %d children instead of %d", path, count, expected)
	}
	return nil
}

func list(c client, path string, expected int) error {
	count, err := c.list(path)
	if err != nil {
		return err
	}
	return expectCount(path, count, expected)
}

// lists reads the names of 10,000 children that do not change.
func lists(clients []client) (request, []client, error) {
	const children = 10_000
	name := func(number int) string { return fmt.Sprintf("segment_%010d", number) }
	if err := createInTurns(clients, []string{"/listed", "/other"}, children, name); err != nil {
		return nil, nil, err
	}
	return func(_ int, c client) error { return list(c, "/listed", children) }, nil, syncAll(clients)
}

// clickHouse gives each worker a table with 100 parts. Of its requests, 45 % list them, 20 % read one,
// and 35 % are multis that replace the oldest part.
func clickHouse(clients []client) (request, []client, error) {
	const parts = 100
	name := func(number int) string { return fmt.Sprintf("202701_%d_%d_0", number, number) }
	tables := make([]string, *workers)
	for worker := range tables {
		tables[worker] = fmt.Sprintf("/table-%d", worker)
	}
	if err := createInTurns(clients, tables, parts, name); err != nil {
		return nil, nil, err
	}

	value, steps, oldest := make([]byte, *valueBytes), make([]int, *workers), make([]int, *workers)
	return func(worker int, c client) error {
		table := tables[worker]
		first := table + "/" + name(oldest[worker])
		// The stride mixes the three kinds.
		steps[worker] = (steps[worker] + 7) % 20
		switch {
		case steps[worker] < 9:
			return list(c, table, parts)
		case steps[worker] < 13:
			_, err := c.read(first)
			return err
		}
		next := table + "/" + name(oldest[worker]+parts)
		oldest[worker]++
		return c.replace(next, first, table, value)
	}, nil, syncAll(clients)
}

// openSessions connects to the members in turn. Each of ZooKeeper's sessions takes two buffers of bufferBytes.
func openSessions(count, bufferBytes int) ([]client, error) {
	addresses, sessions := strings.Split(*members, ","), make([]client, count)
	err := inParallel(count, fillWorkers, func(number int) (err error) {
		if sessions[number], err = connect(*protocol, addresses[number%len(addresses)], bufferBytes); err != nil {
			return err
		}
		return sessions[number].sync()
	})
	return sessions, err
}

// inParallel does the jobs from 0 to count, at most limit at a time, and returns one of their errors.
func inParallel(count, limit int, job func(number int) error) error {
	var group sync.WaitGroup
	errs := make(chan error, limit+1)
	for first := range min(count, limit) {
		group.Go(func() {
			for number := first; number < count; number += limit {
				if err := job(number); err != nil {
					errs <- err
					return
				}
			}
		})
	}
	group.Wait()
	close(errs)
	return <-errs
}

// A herd is sessions that each watch a node.
type herd []<-chan zk.Event

// watch waits for each session's event, if it has a watch, and lets it read and watch again.
func (h herd) watch(read func(number int) (<-chan zk.Event, error)) error {
	return inParallel(len(h), len(h), func(number int) (err error) {
		if h[number] != nil {
			if event := <-h[number]; event.Err != nil {
				return event.Err
			}
		}
		h[number], err = read(number)
		return err
	})
}

func expectBytes(path string, value []byte, expected int) error {
	if len(value) != expected {
		return fmt.Errorf("%s has %d bytes instead of %d", path, len(value), expected)
	}
	return nil
}

// watchNodes lets all sessions watch path. The function that it returns waits until each has read a new value.
func watchNodes(sessions []client, path string, bytes int) (func() error, error) {
	watching := make(herd, len(sessions))
	read := func() error {
		return watching.watch(func(number int) (<-chan zk.Event, error) {
			found, _, events, err := session(sessions[number]).GetW(path)
			return events, cmp.Or(err, expectBytes(path, found, bytes))
		})
	}
	return read, read()
}

// watchKeys is watchNodes for etcd, whose events contain the value.
func watchKeys(sessions []client, path string, bytes int) (func() error, error) {
	var watches []etcd.WatchChan
	for _, c := range sessions {
		watch := c.(etcdClient).conn.Watch(context.Background(), path, etcd.WithCreatedNotify())
		if created := <-watch; !created.Created {
			return nil, fmt.Errorf("no watch on %s: %w", path, created.Err())
		}
		watches = append(watches, watch)
	}
	return func() error {
		return inParallel(len(watches), len(watches), func(number int) error {
			reply := <-watches[number]
			if len(reply.Events) != 1 {
				return fmt.Errorf("%d events for %s: %w", len(reply.Events), path, reply.Err())
			}
			return expectBytes(path, reply.Events[0].Kv.Value, bytes)
		})
	}, nil
}

// pinot rewrites values of 100 kB to 1 MB in turn. A request ends when 24 watchers have read the new one.
// It has one worker.
func pinot(clients []client) (request, []client, error) {
	const watchers, values, stepBytes = 24, 10, 100_000
	path := func(index int) string { return fmt.Sprintf("/ideal-state-%d", index) }
	data := make([]byte, values*stepBytes)
	for index := range values {
		if err := clients[0].create([]string{path(index)}, data[:(index+1)*stepBytes]); err != nil {
			return nil, nil, err
		}
	}
	sessions, err := openSessions(watchers, 2*len(data))
	if err != nil {
		return nil, nil, err
	}

	watch := watchNodes
	if *protocol == "etcd" {
		watch = watchKeys
	}
	reads := make([]func() error, values)
	for index := range reads {
		if reads[index], err = watch(sessions, path(index), (index+1)*stepBytes); err != nil {
			return nil, nil, err
		}
	}
	index := 0
	return func(_ int, c client) error {
		index = (index + 1) % values
		if err := c.write(path(index), data[:(index+1)*stepBytes]); err != nil {
			return err
		}
		return reads[index]()
	}, sessions, nil
}

// registry has 10,000 sessions, most of them idle. A provider joins or leaves 100 others, and a request
// ends when 1,000 consumers have listed them. It has one worker, and needs ZooKeeper's protocol.
func registry(clients []client) (request, []client, error) {
	const all, consumers, providers, service = 10_000, 1_000, 100, "/providers"
	if err := clients[0].create([]string{service}, nil); err != nil {
		return nil, nil, err
	}
	sessions, err := openSessions(all, 16<<10)
	if err != nil {
		return nil, nil, err
	}
	path := func(number int) string { return fmt.Sprintf("%s/10.42.0.%d:20880", service, number) }
	join := func(number int) error {
		_, err := session(sessions[consumers+number]).Create(path(number), nil, zk.FlagEphemeral, openACL)
		return err
	}
	if err := inParallel(providers, providers, join); err != nil {
		return nil, nil, err
	}
	if err := syncAll(clients); err != nil {
		return nil, nil, err
	}

	watching, present := make(herd, consumers), providers
	read := func(number int) (<-chan zk.Event, error) {
		names, _, events, err := session(sessions[number]).ChildrenW(service)
		if err != nil {
			return nil, err
		}
		return events, expectCount(service, len(names), present)
	}
	return func(int, client) (err error) {
		if present == providers {
			present, err = providers+1, join(providers)
		} else {
			present, err = providers, session(sessions[consumers+providers]).Delete(path(providers), -1)
		}
		if err != nil {
			return err
		}
		return watching.watch(read)
	}, sessions, watching.watch(read)
}

// runApplication measures the application with this name.
func runApplication(name string, clients []client) (figures, error) {
	start, exists := applications[name]
	if !exists || (name == "registry" && *protocol != "zookeeper") {
		return nil, fmt.Errorf("%s has no application %q", *protocol, name)
	}
	step, sessions, err := start(clients)
	if err != nil {
		return nil, err
	}
	measured, err := load(clients, readWindow(), step)
	if err != nil {
		return nil, err
	}
	return measured, inParallel(len(sessions), fillWorkers, func(number int) error {
		sessions[number].close()
		return nil
	})
}
