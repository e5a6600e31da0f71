// SPDX-License-Identifier: Apache-2.0

// Package quipu provides a go-redis (v9) client that fails over to the next node:
//
//	client := quipu.Connect("10.0.0.1:8000", "10.0.0.2:8000", "10.0.0.3:8000")
package quipu

import (
	"bufio"
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// checkLoaded fails if the node is silent or still loading its data. Other replies, such as NOAUTH, pass.
func checkLoaded(connection net.Conn) error {
	if err := connection.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return err
	}
	if _, err := connection.Write([]byte("*2\r\n$6\r\nEXISTS\r\n$5\r\nprobe\r\n")); err != nil {
		return err
	}
	reply, err := bufio.NewReader(connection).ReadString('\n')
	if err != nil {
		return err
	}
	if strings.HasPrefix(reply, "-LOADING") {
		return errors.New(strings.TrimSpace(reply[1:]))
	}
	return connection.SetDeadline(time.Time{})
}

func Connect(nodes ...string) *redis.Client {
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
				if err = checkLoaded(connection); err == nil {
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
