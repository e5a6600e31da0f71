// SPDX-License-Identifier: Apache-2.0

// Rate limiters and a meter on go-redis's cluster client, for test_shard_clients.py.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	redis "gopkg.in/redis.v5"
)

type config struct {
	Name, Host           string
	Port, Limit, Seconds int64
}

var window = redis.NewScript(`local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end
return count`)

func transaction(client *redis.ClusterClient, c config, key string) (bool, error) {
	var count *redis.IntCmd
	_, err := client.TxPipelined(func(pipe *redis.Pipeline) error {
		count = pipe.Incr(key)
		pipe.Expire(key, time.Duration(c.Seconds)*time.Second)
		return nil
	})
	if err != nil {
		client.Exists(key) // version 5 reloads its map only when a single command is redirected
	}
	return count.Val() <= c.Limit, err
}

func hit(client *redis.ClusterClient, c config, key string) (bool, error) {
	switch c.Name {
	case "script":
		reply, err := window.Run(client, []string{key}, c.Seconds).Result()
		count, _ := reply.(int64)
		return count <= c.Limit, err
	case "transaction":
		return transaction(client, c, key)
	}
	name, id, _ := strings.Cut(key, " ")
	record := redis.NewIntCmd("quipu.record", name, 3, "ID", id)
	err := client.Process(record)
	return record.Val() == 1, err
}

func main() {
	var client *redis.ClusterClient
	var c config
	var action, key string
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for input.Decode(&[]interface{}{&c, &action, &key}) == nil {
		if client == nil {
			client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{fmt.Sprint(c.Host, ":", c.Port)}})
		}
		result, err := hit(client, c, key)
		reply := map[string]interface{}{"result": result}
		if err != nil {
			reply = map[string]interface{}{"error": err.Error()}
		}
		if output.Encode(reply) != nil {
			return
		}
	}
}
