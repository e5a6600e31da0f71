// SPDX-License-Identifier: Apache-2.0

// Package redis stands in for github.com/redis/go-redis/v9, which Debian does not have: what docs/clients/go_redis.go
// uses of it, on the version 5 that Debian has. The pool that asks the Dialer for connections is that one's.
package redis

import (
	"context"
	"net"

	older "gopkg.in/redis.v5"
)

type Options struct {
	Addr       string
	Dialer     func(ctx context.Context, network, addr string) (net.Conn, error)
	MaxRetries int // -1 is 0 in version 5
}

type Client struct{ older *older.Client }

func NewClient(options *Options) *Client {
	if options.MaxRetries != -1 {
		panic("increments would be sent again")
	}
	dial := func() (net.Conn, error) { return options.Dialer(context.Background(), "tcp", options.Addr) }
	return &Client{older.NewClient(&older.Options{Addr: options.Addr, Dialer: dial})}
}

func (c *Client) Do(_ context.Context, words ...interface{}) *older.Cmd {
	command := older.NewCmd(words...)
	_ = c.older.Process(command) // the command holds the error
	return command
}

func (c *Client) IncrBy(_ context.Context, key string, amount int64) *older.IntCmd {
	return c.older.IncrBy(key, amount)
}

func (c *Client) Incr(_ context.Context, key string) *older.IntCmd { return c.older.Incr(key) }
