//go:build go1.22

package raftlabdriver

import (
	"fmt"
	"math/rand"
	"runtime"
	"sync"
	"time"
)

// PrintChances prints the results of all that Go leaves to chance. With our edits of Go, only the seed decides them.
func PrintChances() {
	ready := make(chan int)
	close(ready)

	var lock sync.Mutex
	var goroutines sync.WaitGroup
	for id := range 20 {
		goroutines.Add(1)
		go func() {
			defer goroutines.Done()
			time.Sleep(time.Duration(rand.Intn(3)) * time.Millisecond)
			lock.Lock()
			defer lock.Unlock()

			var order []int
			for key := range map[int]bool{1: true, 2: true, 3: true, 4: true} {
				order = append(order, key)
			}
			select {
			case <-ready:
				fmt.Println(id, order, time.Now().UnixNano())
			case <-ready:
				runtime.GC()
			}
		}()
	}
	goroutines.Wait()
}
