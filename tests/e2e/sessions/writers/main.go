// Writes with go-zookeeper through each member: writers HOSTS. See ../../src/cases/faults/disconnects.rs.
package main

import (
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

func report(name string, events <-chan zk.Event) {
	for event := range events {
		switch event.State {
		case zk.StateHasSession:
			fmt.Println(name, "connected", event.Server)
		case zk.StateDisconnected:
			fmt.Println(name, "disconnected")
		case zk.StateExpired:
			fmt.Println(name, "expired")
		}
	}
}

func write(name string, client *zk.Conn) {
	last := time.Now()
	for range time.Tick(50 * time.Millisecond) {
		if _, err := client.Set("/", nil, -1); err == nil {
			fmt.Println(name, "wrote", time.Since(last).Milliseconds())
			last = time.Now()
		}
	}
}

func main() {
	hosts := strings.Split(os.Args[1], ",")
	for names := map[string]bool{}; len(names) < len(hosts); {
		client, events, err := zk.Connect(hosts, 10*time.Second)
		if err != nil {
			log.Fatal(err)
		}
		for (<-events).State != zk.StateHasSession {
		}
		name := client.Server()
		if names[name] {
			client.Close()
			continue
		}
		names[name] = true
		go report(name, events)
		go write(name, client)
	}
	select {}
}
