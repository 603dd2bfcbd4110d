package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
)

// interruptAll closes `count` streams during a write, one after the other. It fails if the connection ends.
func interruptAll(ctx context.Context, node host.Host, id peer.ID, count string) error {
	streams, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	ctx = network.WithNoDial(ctx, "a new connection would hide the loss of the first")
	connections, chunk := node.Network().ConnsToPeer(id), pattern(32*1024)
	for done := range streams {
		stream, err := node.NewStream(ctx, id, protocolID("unread"))
		if err != nil {
			return fmt.Errorf("after %d streams: %w", done, err)
		}
		interrupt(stream, chunk)
	}
	// The peer answers only after it has handled all earlier frames.
	_, err = exchange(ctx, node, id, "echo", 1)
	if slices.ContainsFunc(connections, network.Conn.IsClosed) {
		return errors.New("the connection has ended")
	}
	return err
}

// interrupt lets Close race with Write, so that go-yamux may send a frame after FIN. The peer can reset the stream, so
// errors are ignored.
func interrupt(stream network.Stream, chunk []byte) {
	// A peer that has closed its half forgets the stream at our FIN.
	io.Copy(io.Discard, stream)
	var writing atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for err := error(nil); err == nil; writing.Store(true) {
			_, err = stream.Write(chunk)
		}
	})
	for !writing.Load() {
		// Spins, because the writer would use up its credit before a sleeping thread wakes.
	}
	stream.Close()
	writer.Wait()
}
