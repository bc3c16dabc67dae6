package clock

import "sync"

// Mutex is a lock that may be held during a call to a server or the kernel. Unlike with sync.Mutex,
// the virtual time of testing/synctest advances while a goroutine waits for it. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	slot chan struct{}
}

// Lock waits until the lock is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.slot = make(chan struct{}, 1) })
	m.slot <- struct{}{}
}

// Unlock releases the lock. It panics if the lock is free.
func (m *Mutex) Unlock() {
	select {
	case <-m.slot:
	default:
		panic("unlock of an unlocked mutex")
	}
}
