// SPDX-License-Identifier: Apache-2.0

// Counts with docs/clients/go_redis.go until its input ends, ten increments at a time. Says "ready" when it has begun,
// and at the end how many increments were answered, and how many not.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"quipu"
)

func main() {
	client := quipu.ConnectAs(os.Getenv("RECIPE_USER"), os.Getenv("RECIPE_PASSWORD"), os.Args[1:]...)
	answered, unanswered, isOver := 0, 0, int32(0)
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		atomic.StoreInt32(&isOver, 1)
	}()
	for atomic.LoadInt32(&isOver) == 0 {
		results := make(chan error, 10)
		for i := 0; i < cap(results); i++ {
			go func() {
				if os.Getenv("RECIPE_IDS") == "" {
					results <- client.Incr(context.Background(), "recipe").Err()
					return
				}
				_, err := quipu.Increment(context.Background(), client, "recipe", 1)
				results <- err
			}()
		}
		for i := 0; i < cap(results); i++ {
			if <-results != nil {
				unanswered++
			} else if answered++; answered == 1 {
				fmt.Println("ready")
			}
		}
	}
	fmt.Printf("{\"answered\": %d, \"unanswered\": %d}\n", answered, unanswered)
}
