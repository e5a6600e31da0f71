// SPDX-License-Identifier: Apache-2.0

// Package quipu provides a go-redis (v9) client that fails over to the next node:
//
//	client := quipu.Connect("10.0.0.1:8000", "10.0.0.2:8000", "10.0.0.3:8000")
package quipu

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

func Connect(nodes ...string) *redis.Client {
	var last uint32 // index of the last node that accepted a connection
	dialer := net.Dialer{Timeout: 2 * time.Second}
	return redis.NewClient(&redis.Options{
		Addr: nodes[0], // used only in messages; Dialer picks the node
		Dialer: func(ctx context.Context, network, _ string) (connection net.Conn, err error) {
			first := atomic.LoadUint32(&last)
			for i := range nodes {
				at := (first + uint32(i)) % uint32(len(nodes))
				if connection, err = dialer.DialContext(ctx, network, nodes[at]); err == nil {
					atomic.StoreUint32(&last, at)
					return connection, nil
				}
			}
			return nil, err
		},
		MaxRetries: -1, // no retries: an unacknowledged increment may have been applied
	})
}
