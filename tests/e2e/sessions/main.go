// Keeps idle sessions of go-zookeeper open: sessions DIRECTORY HOSTS... See ../src/cases/clients.rs.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"net"
	"os"
	"path"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

type session struct {
	connectString string
	client        *zk.Conn
	node          string
}

// The library has neither a chroot nor TLS, and gives its dialer only IP addresses.
func open(connectString string) session {
	hosts, chroot, _ := strings.Cut(connectString, "/")
	dial := net.DialTimeout
	if name, _, isSecure := strings.Cut(hosts, ":2281"); isSecure {
		config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: name}
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Args[1] + "/ca.crt")))
		dial = func(network, address string, timeout time.Duration) (net.Conn, error) {
			return tls.DialWithDialer(&net.Dialer{Timeout: timeout}, network, address, config)
		}
	}
	client, events, err := zk.Connect(strings.Split(hosts, ","), 10*time.Second, zk.WithDialer(dial))
	must(client, err)
	for (<-events).State != zk.StateHasSession {
	}
	node := path.Join("/", chroot, "go-")
	return session{connectString, client, must(client.Create(node, nil, zk.FlagEphemeralSequential, zk.WorldACL(zk.PermAll)))}
}

func main() {
	var sessions []session
	for _, connectString := range os.Args[2:] {
		sessions = append(sessions, open(connectString))
	}
	fmt.Println("connected")
	changed := os.Args[1] + "/changed"
	for _, err := os.Stat(changed); err != nil; _, err = os.Stat(changed) {
		time.Sleep(100 * time.Millisecond)
	}
	for _, session := range sessions {
		fmt.Println(session.connectString)
		must(session.client.Set(session.node, nil, -1))
		session.client.Close()
		open(session.connectString).client.Close()
	}
}
