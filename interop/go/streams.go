package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
)

const replyLength = 5000

func protocolID(name string) protocol.ID {
	return protocol.ID("/septa-interop/" + name + "/1.0.0")
}

// pattern is what every stream carries, either way.
func pattern(length int) []byte {
	bytes := make([]byte, length)
	for index := range bytes {
		bytes[index] = byte(index % 251)
	}
	return bytes
}

func serve(node host.Host) {
	handle := func(name string, handler func(network.Stream) error) {
		node.SetStreamHandler(protocolID(name), func(stream network.Stream) {
			if err := handler(stream); err != nil {
				stream.Reset()
				return
			}
			stream.Close()
		})
	}
	handle("echo", func(stream network.Stream) error {
		_, err := io.Copy(stream, stream)
		return err
	})
	handle("whole", func(stream network.Stream) error {
		request, err := io.ReadAll(stream)
		if err != nil {
			return err
		}
		_, err = stream.Write(request)
		return err
	})
	handle("reply", func(stream network.Stream) error {
		if _, err := io.ReadFull(stream, make([]byte, 1)); err != nil {
			return err
		}
		_, err := stream.Write(pattern(replyLength))
		return err
	})
	handle("sink", sink)
	handle("late", lateSink)
	handle("unread", func(network.Stream) error { return nil })
}

// exchangeAll repeats `rounds` times: open `streams` streams at once, send `length` bytes on each, end it and read
// the answer to its end. Returns how many bytes came back in all.
func exchangeAll(ctx context.Context, node host.Host, id peer.ID, name string, numbers []string) (string, error) {
	var parsed [3]int
	for index, number := range numbers {
		value, err := strconv.Atoi(number)
		if err != nil {
			return "", err
		}
		parsed[index] = value
	}
	length, streams, rounds := parsed[0], parsed[1], parsed[2]

	type outcome struct {
		received int
		err      error
	}
	total := 0
	for range rounds {
		outcomes := make(chan outcome, streams)
		for range streams {
			go func() {
				received, err := exchange(ctx, node, id, name, length)
				outcomes <- outcome{received, err}
			}()
		}
		var failures []error
		for range streams {
			outcome := <-outcomes
			total += outcome.received
			failures = append(failures, outcome.err)
		}
		if err := errors.Join(failures...); err != nil {
			return "", err
		}
	}
	return strconv.Itoa(total), nil
}

func exchange(ctx context.Context, node host.Host, id peer.ID, name string, length int) (int, error) {
	stream, err := node.NewStream(ctx, id, protocolID(name))
	if err != nil {
		return 0, err
	}
	defer stream.Close()
	written := make(chan struct{})
	go func() {
		defer close(written)
		if _, err := stream.Write(pattern(length)); err == nil {
			stream.CloseWrite()
		}
	}()
	received, err := io.ReadAll(stream)
	if name == "unread" {
		// Ends the write, which nobody reads.
		stream.Reset()
		if errors.Is(err, network.ErrReset) {
			err = nil
		}
	}
	if err != nil {
		return 0, fmt.Errorf("after %d bytes: %w", len(received), err)
	}
	// A Close during a Write would cut the request short, and go-yamux could send its last frame after FIN.
	<-written
	if string(received) != string(pattern(len(received))) {
		return 0, fmt.Errorf("%d bytes came back changed", len(received))
	}
	return len(received), nil
}
