package example

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startServer returns the address of an empty server that ends with the test.
func startServer(t *testing.T) (address string) {
	server := exec.Command("zabra", "dev", "--temporary", "--exit-with-stdin")
	server.Stderr = os.Stderr
	stdin, err := server.StdinPipe()
	check(t, err)
	stdout, err := server.StdoutPipe()
	check(t, err)
	check(t, server.Start())
	t.Cleanup(func() {
		stdin.Close()
		check(t, server.Wait())
	})
	_, err = fmt.Fscanln(stdout, &address)
	check(t, err)
	return address
}

func TestCreate(t *testing.T) {
	client, _, err := zk.Connect([]string{startServer(t)}, 10*time.Second)
	check(t, err)
	defer client.Close()
	_, err = client.Create("/hello", nil, 0, zk.WorldACL(zk.PermAll))
	check(t, err)
}
