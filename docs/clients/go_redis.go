// SPDX-License-Identifier: Apache-2.0

// Package quipu provides a go-redis (v9) client that fails over to the next node:
//
//	client := quipu.Connect("10.0.0.1:8000", "10.0.0.2:8000", "10.0.0.3:8000")
package quipu

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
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

// watched reports a reply that does not come in time. A node whose disk is stuck still accepts connections.
type watched struct {
	*net.TCPConn
	onTimeout func()
	isSkipped func() bool // the client has moved on to another node
}

var errSkipped = errors.New("the connection's node has failed")

// SyscallConn makes the pool drop its idle connections to a failed node, each of which would cost another timeout.
func (w watched) SyscallConn() (syscall.RawConn, error) {
	if w.isSkipped() {
		return nil, errSkipped
	}
	return w.TCPConn.SyscallConn()
}

// Write does the same where the pool does not check its connections.
func (w watched) Write(buffer []byte) (int, error) {
	if w.isSkipped() {
		return 0, errSkipped
	}
	return w.TCPConn.Write(buffer)
}

func (w watched) Read(buffer []byte) (int, error) {
	n, err := w.TCPConn.Read(buffer)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		w.onTimeout()
	}
	return n, err
}

func Connect(nodes ...string) *redis.Client { return ConnectAs("", "", nodes...) }

// ConnectAs is Connect for nodes that require a login.
func ConnectAs(user, password string, nodes ...string) *redis.Client {
	var last uint32 // index of the node to try first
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
					skip := func() { atomic.CompareAndSwapUint32(&last, at, (at+1)%uint32(len(nodes))) }
					isSkipped := func() bool { return atomic.LoadUint32(&last) != at }
					return watched{connection.(*net.TCPConn), skip, isSkipped}, nil
				}
				connection.Close()
			}
			return nil, err
		},
		MaxRetries: -1, // no retries: an unacknowledged increment may have been applied
	})
}

const retryFor = time.Minute // must stay below --id-window-ms

var unsupported = regexp.MustCompile("syntax error|unknown command|does not support ids")
var temporary = regexp.MustCompile("^LOADING|^ERR .*writes are refused")
var errorReply = regexp.MustCompile("^[A-Z]+ ")

// Increment retries with one id until a node acknowledges the increment, and returns the value.
func Increment(ctx context.Context, client *redis.Client, name string, amount int64) (int64, error) {
	id := make([]byte, 16)
	if _, err := rand.Read(id); err != nil {
		return 0, err
	}
	deadline := time.Now().Add(retryFor)
	for isFirst := true; ; isFirst = false {
		reply, err := client.Do(ctx, "INCREX", name, "BYINT", amount, "ID", id).Result()
		if err == nil {
			return reply.([]interface{})[0].(int64), nil
		}
		// An older cluster gets one plain increment, unless an earlier attempt may have been applied.
		if isFirst && unsupported.MatchString(err.Error()) {
			return client.IncrBy(ctx, name, amount).Result()
		}
		isFinal := errorReply.MatchString(err.Error()) && !temporary.MatchString(err.Error())
		if isFinal || ctx.Err() != nil || time.Now().After(deadline) {
			return 0, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}
