package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
)

// uploadAll uploads on several streams at once, and returns the start of each response.
func uploadAll(ctx context.Context, node host.Host, id peer.ID, name, lengthText, streamsText string) (string, error) {
	length, lengthErr := strconv.Atoi(lengthText)
	streams, streamsErr := strconv.Atoi(streamsText)
	if err := errors.Join(lengthErr, streamsErr); err != nil {
		return "", err
	}

	responses := make([]string, streams)
	failures := make([]error, streams)
	var uploads sync.WaitGroup
	for index := range streams {
		uploads.Add(1)
		go func() {
			defer uploads.Done()
			response, err := upload(ctx, node, id, protocol.ID(name), length)
			responses[index] = fmt.Sprintf("%.16q", response)
			failures[index] = err
		}()
	}
	uploads.Wait()
	return strings.Join(responses, " "), errors.Join(failures...)
}

// upload passes all data to one Write, so that go-libp2p makes its Noise records as long as they can be.
func upload(ctx context.Context, node host.Host, id peer.ID, name protocol.ID, length int) ([]byte, error) {
	stream, err := node.NewStream(ctx, id, name)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	if deadline, ok := ctx.Deadline(); ok {
		stream.SetDeadline(deadline)
	}

	if _, err := stream.Write(pattern(length)); err != nil {
		return nil, err
	}
	if err := stream.CloseWrite(); err != nil {
		return nil, err
	}
	return io.ReadAll(stream)
}
