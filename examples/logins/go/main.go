// Logs in with a user's Secret, takes a lock, and holds it until the node /done exists.
//
//	login SECRET_DIRECTORY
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

func connect(secret string) (client *zk.Conn, root string) {
	read := func(name string) []byte {
		content, err := os.ReadFile(path.Join(secret, name))
		check(err)
		return content
	}
	servers, root, _ := strings.Cut(string(read("secureConnectString")), "/")
	identity, err := tls.X509KeyPair(read("tls.crt"), read("tls.key"))
	check(err)
	config := &tls.Config{Certificates: []tls.Certificate{identity}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(read("ca.crt"))
	// The dialer gets only IP addresses. The members share one certificate with all their names.
	config.ServerName, _, _ = strings.Cut(servers, ":")
	dial := func(network, address string, timeout time.Duration) (net.Conn, error) {
		return tls.DialWithDialer(&net.Dialer{Timeout: timeout}, network, address, config)
	}
	client, _, err = zk.Connect(strings.Split(servers, ","), 10*time.Second, zk.WithDialer(dial))
	check(err)
	return client, "/" + root
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	client, root := connect(os.Args[1])
	defer client.Close()
	lock := zk.NewLock(client, path.Join(root, "locks/stock"), zk.WorldACL(zk.PermAll))
	check(lock.Lock())
	isDone, _, events, err := client.ExistsW(path.Join(root, "done"))
	check(err)
	fmt.Println("has the lock")
	if !isDone {
		check((<-events).Err)
	}
	check(lock.Unlock())
}
