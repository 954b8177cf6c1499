package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"time"

	"github.com/go-zookeeper/zk"
	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	sessionTimeout = 30 * time.Second
	// That of go-zookeeper.
	defaultBufferBytes = 1536 << 10
	// go-zookeeper's own pause is a second, which would count against a server that closes its
	// connections during an election.
	reconnectPause = 20 * time.Millisecond
)

// A client has one connection to one member. Several workers may use it at once.
type client interface {
	create(keys []string, value []byte) error
	write(key string, value []byte) error
	read(key string) ([]byte, error)
	// list reads the names below parent, and returns their number.
	list(parent string) (int, error)
	// replace creates one key, deletes another and writes their parent, in one transaction.
	replace(created, deleted, parent string, value []byte) error
	// sync returns once the member has applied all earlier writes.
	sync() error
	close()
}

func connect(protocol, address string, bufferBytes int) (client, error) {
	switch protocol {
	case "zookeeper":
		conn, _, err := zk.Connect([]string{address}, sessionTimeout,
			zk.WithHostProvider(oneMember(address)), zk.WithLogger(log.New(io.Discard, "", 0)), zk.WithMaxConnBufferSize(bufferBytes))
		if err != nil {
			return nil, err
		}
		// Waits for the session.
		_, _, err = conn.Exists("/")
		return zooKeeperClient{conn}, err
	case "etcd":
		conn, err := etcd.New(etcd.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
		return etcdClient{conn}, err
	default:
		return nil, fmt.Errorf("unknown protocol %q: use zookeeper or etcd", protocol)
	}
}

// oneMember makes go-zookeeper reconnect to the same member. Unsent requests wait meanwhile.
type oneMember string

func (oneMember) Init([]string) error { return nil }
func (oneMember) Len() int            { return 1 }
func (oneMember) Connected()          {}

func (address oneMember) Next() (server string, retryStart bool) {
	time.Sleep(reconnectPause)
	return string(address), false
}

type zooKeeperClient struct{ conn *zk.Conn }

// Each node is a transaction of its own, because servers count transactions until the next snapshot.
func (c zooKeeperClient) create(keys []string, value []byte) error {
	for _, key := range keys {
		if _, err := c.conn.Create(key, value, zk.FlagPersistent, openACL); err != nil {
			return err
		}
	}
	return nil
}

func (c zooKeeperClient) write(key string, value []byte) error {
	_, err := c.conn.Set(key, value, -1)
	return err
}

func (c zooKeeperClient) read(key string) ([]byte, error) {
	value, _, err := c.conn.Get(key)
	return value, err
}

func (c zooKeeperClient) list(parent string) (int, error) {
	names, _, err := c.conn.Children(parent)
	return len(names), err
}

func (c zooKeeperClient) replace(created, deleted, parent string, value []byte) error {
	_, err := c.conn.Multi(
		&zk.CreateRequest{Path: created, Data: value, Acl: openACL},
		&zk.DeleteRequest{Path: deleted, Version: -1},
		&zk.SetDataRequest{Path: parent, Data: value, Version: -1},
	)
	return err
}

func (c zooKeeperClient) sync() error {
	_, err := c.conn.Sync("/")
	return err
}

func (c zooKeeperClient) close() { c.conn.Close() }

type etcdClient struct{ conn *etcd.Client }

func (c etcdClient) create(keys []string, value []byte) error {
	var puts []etcd.Op
	for _, key := range keys {
		puts = append(puts, etcd.OpPut(key, string(value)))
	}
	_, err := c.conn.Txn(context.Background()).Then(puts...).Commit()
	return err
}

func (c etcdClient) write(key string, value []byte) error {
	_, err := c.conn.Put(context.Background(), key, string(value))
	return err
}

// The member answers from its own data, as in ZooKeeper. etcd's default would ask a quorum.
func (c etcdClient) read(key string) ([]byte, error) {
	reply, err := c.conn.Get(context.Background(), key, etcd.WithSerializable())
	if err != nil || len(reply.Kvs) == 0 {
		return nil, err
	}
	return reply.Kvs[0].Value, nil
}

func (c etcdClient) list(parent string) (int, error) {
	reply, err := c.conn.Get(context.Background(), parent+"/", etcd.WithPrefix(), etcd.WithKeysOnly(), etcd.WithSerializable())
	if err != nil {
		return 0, err
	}
	return len(reply.Kvs), nil
}

func (c etcdClient) replace(created, deleted, parent string, value []byte) error {
	_, err := c.conn.Txn(context.Background()).
		Then(etcd.OpPut(created, string(value)), etcd.OpDelete(deleted), etcd.OpPut(parent, string(value))).Commit()
	return err
}

func (c etcdClient) sync() error {
	_, err := c.conn.Get(context.Background(), "/")
	return err
}

func (c etcdClient) close() { c.conn.Close() }
