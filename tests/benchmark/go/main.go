// Command clients is the load of the default benchmark. It sends requests through go-zookeeper or
// through etcd's own client, as an application would.
//
//	clients [options] fill     creates the keys
//	clients [options] load     workers each send a request after the reply to their last one
//	clients [options] steady   starts writes at a fixed rate, whether earlier ones have finished or not
//	clients [options] NAME     like load, with the requests of an application in applications.go
//
// All but fill print "ready" once they are connected. A line on the standard input begins the
// measurement, and the end of the input ends it. They then print their figures as JSON, with the
// names of ../src/figures.rs.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"runtime/debug"
	"strings"
)

var (
	protocol    = flag.String("protocol", "zookeeper", "zookeeper or etcd")
	members     = flag.String("members", "", "addresses, separated by commas")
	connections = flag.Int("connections", 1, "connections, which go to the members in turn")
	keys        = flag.Int("keys", 1, "keys that exist")
	children    = flag.Int("children", 1, "keys below each parent")
	valueBytes  = flag.Int("value-bytes", 0, "the length of a value")
	workers     = flag.Int("workers", 1, "load: requests in progress")
	readPercent = flag.Int("read-percent", 0, "load: the share of reads")
)

type figures map[string]float64

// A window is the time that is measured. Each channel is closed at its moment.
type window struct{ begun, ended chan struct{} }

func main() {
	flag.Parse()
	log.SetFlags(0)
	// The clients share the CPUs with the servers, so they should seldom collect garbage.
	debug.SetGCPercent(800)
	if err := run(flag.Arg(0)); err != nil {
		log.Fatalf("clients: %v", err)
	}
}

func run(command string) error {
	addresses := strings.Split(*members, ",")
	var clients []client
	for number := range *connections {
		address := addresses[number%len(addresses)]
		connected, err := connect(*protocol, address, defaultBufferBytes)
		if err != nil {
			return fmt.Errorf("connect to %s: %w", address, err)
		}
		defer connected.close()
		clients = append(clients, connected)
	}

	var measured figures
	var err error
	switch command {
	case "fill":
		return fill(clients)
	case "load":
		measured, err = load(clients, readWindow(), readOrWrite())
	case "steady":
		measured, err = steady(clients, readWindow())
	default:
		measured, err = runApplication(command, clients)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(measured)
}

func readWindow() window {
	measured := window{make(chan struct{}), make(chan struct{})}
	fmt.Println("ready")
	go func() {
		input := bufio.NewReader(os.Stdin)
		input.ReadString('\n')
		close(measured.begun)
		io.Copy(io.Discard, input)
		close(measured.ended)
	}()
	return measured
}

func isClosed(moment chan struct{}) bool {
	select {
	case <-moment:
		return true
	default:
		return false
	}
}
