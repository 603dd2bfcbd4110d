package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
)

// sunk passes the outcome of each stream of the protocol `sink` to the command `sunk`.
var sunk = make(chan string, 1)

// slowReader keeps data unread when the sender closes.
type slowReader struct{ io.Reader }

func (reader slowReader) Read(buffer []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return reader.Reader.Read(buffer[:min(len(buffer), 32<<10)])
}

func sink(stream network.Stream) error {
	received, err := io.ReadAll(slowReader{stream})
	if err == nil && bytes.Equal(received, pattern(len(received))) {
		sunk <- strconv.Itoa(len(received))
	} else {
		sunk <- fmt.Sprintf("changed or cut after %d bytes: %v", len(received), err)
	}
	return err
}

// lateSink begins to read long after the data has arrived.
func lateSink(stream network.Stream) error {
	time.Sleep(3 * time.Second)
	return sink(stream)
}

func sendAndClose(ctx context.Context, node host.Host, id peer.ID, number string) error {
	length, err := strconv.Atoi(number)
	if err != nil {
		return err
	}
	stream, err := node.NewStream(ctx, id, protocolID("sink"))
	if err != nil {
		return err
	}
	_, err = stream.Write(pattern(length))
	if err := errors.Join(err, stream.CloseWrite()); err != nil {
		return err
	}
	// A close drops what go-libp2p has not sent yet, even between two Go peers on TCP. So wait for the sink's FIN.
	_, err = io.ReadAll(stream)
	return errors.Join(err, stream.Conn().Close())
}
