/** The kind of a {@link SeptaError}. Later versions can add kinds. */
export type ErrorCode =
  /** An argument is invalid. */
  | 'Invalid'
  /** There is no such setting. */
  | 'Unknown'
  /** The dial has failed, so nothing was sent. */
  | 'NotConnected'
  /** The peer does not serve the protocol, or has refused the request. */
  | 'Refused'
  /** The peer has reset the stream. */
  | 'Reset'
  /** The connection has closed, or a timeout has passed. The peer may have received the data. */
  | 'Lost'
  /** This program has closed the stream, the topic or the node. */
  | 'Ended'
  /** A limit of this node is reached. */
  | 'Limit'
  /** This node does not allow the connection. */
  | 'Denied'
  /** This build or this platform lacks something. */
  | 'State'
  /** A bug in Septa has ended the node. */
  | 'Broken'

/** The error of a failed call. */
export class SeptaError extends Error {
  override readonly name = 'SeptaError'

  constructor(
    readonly code: ErrorCode,
    message: string,
    /** The peer's code, if it has reset the stream. */
    readonly resetCode?: number,
  ) {
    super(message)
  }
}

/** An error that the node has returned. */
class CallError extends SeptaError {}

/** Builds an error from the fields that the module writes for it. */
export function errorOf([code, message = '', resetCode]: string[]): SeptaError {
  return new CallError(code as ErrorCode, message, resetCode === undefined ? undefined : Number(resetCode))
}

/**
 * Whether a handler has refused its request itself. The refusal of one of its own calls is an ordinary failure: the reason
 * may be private, and the caller could take "overloaded" to mean that repeating the request is safe.
 */
export function isOwnRefusal(error: unknown): error is SeptaError {
  return hasCode(error, 'Refused') && !(error instanceof CallError)
}

export function hasCode(error: unknown, ...codes: ErrorCode[]): error is SeptaError {
  return error instanceof SeptaError && codes.includes(error.code)
}

/** Logs the exception of a handler, unless any peer can cause it. */
export function report(handler: string, error: unknown): void {
  if (!hasCode(error, 'Reset', 'Lost', 'Ended')) console.error(`septa: the handler of ${handler} has failed:`, error)
}
