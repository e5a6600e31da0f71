// SPDX-License-Identifier: Apache-2.0

// Package quipu provides a go-redis (v9) client that fails over to the next node:
//
//	client := quipu.Connect("10.0.0.1:8000", "10.0.0.2:8000", "10.0.0.3:8000")
package quipu

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// call sends a command whose reply is one line, and returns an error reply as an error.
func call(connection net.Conn, words ...string) error {
	request := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		request += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := connection.Write([]byte(request)); err != nil {
		return err
	}
	reply, err := bufio.NewReader(connection).ReadString('\n')
	if err == nil && reply[0] == '-' {
		return errors.New(strings.TrimSpace(reply[1:]))
	}
	return err
}

// prepare logs in, and fails if the node is silent or still loading its data.
func prepare(connection net.Conn, user, password string) error {
	if err := connection.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return err
	}
	if user != "" {
		if err := call(connection, "AUTH", user, password); err != nil {
			return err
		}
	}
	if err := call(connection, "DBSIZE"); err != nil {
		return err
	}
	return connection.SetDeadline(time.Time{})
}

func Connect(nodes ...string) *redis.Client { return ConnectAs("", "", nodes...) }

// ConnectAs is Connect for nodes that require a login.
func ConnectAs(user, password string, nodes ...string) *redis.Client {
	var last uint32 // index of the last node that accepted a connection
	dialer := net.Dialer{Timeout: 2 * time.Second}
	return redis.NewClient(&redis.Options{
		Addr: nodes[0], // used only in messages; Dialer picks the node
		Dialer: func(ctx context.Context, network, _ string) (connection net.Conn, err error) {
			first := atomic.LoadUint32(&last)
			for i := range nodes {
				at := (first + uint32(i)) % uint32(len(nodes))
				if connection, err = dialer.DialContext(ctx, network, nodes[at]); err != nil {
					continue
				}
				if err = prepare(connection, user, password); err == nil {
					atomic.StoreUint32(&last, at)
					return connection, nil
				}
				connection.Close()
			}
			return nil, err
		},
		MaxRetries: -1, // no retries: an unacknowledged increment may have been applied
	})
}
