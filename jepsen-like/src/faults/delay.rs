//! A TCP proxy that adds latency and limits bandwidth. Unlike `tc netem`, it needs neither root nor a kernel module.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::failure::Result;

/// The delay of a link, in each direction and for each connection.
#[derive(Clone, Copy, Default)]
pub struct Delay {
    /// The time that every byte travels.
    pub latency: Duration,
    /// The time that sending one byte takes.
    pub per_byte: Duration,
}

/// The port on which a node listens for its peers if a proxy has taken the usual one.
pub const HIDDEN_PEER_PORT: u16 = 7411;

/// The delay of a running proxy, which can be changed.
pub type SharedDelay = Arc<Mutex<Delay>>;

/// Forwards connections at `from` to `to`, until the process exits.
pub fn delay_connections(from: SocketAddr, to: SocketAddr, delay: Delay) -> Result<SharedDelay> {
    let (listener, shared) = (TcpListener::bind(from)?, Arc::new(Mutex::new(delay)));
    let delay = shared.clone();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // If the server is down, the client's connection is closed.
            let _ = TcpStream::connect(to).and_then(|server| {
                forward(client.try_clone()?, server.try_clone()?, delay.clone())?;
                forward(server, client, delay.clone())
            });
        }
    });
    Ok(shared)
}

fn forward(mut from: TcpStream, mut to: TcpStream, delay: SharedDelay) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (queue, in_flight) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 4_096];
        while let Ok(count @ 1..) = from.read(&mut buffer)
            && let Delay { latency, per_byte } = { *delay.lock() }
            && queue.send((Instant::now() + latency, per_byte, buffer[..count].to_vec())).is_ok()
        {
        }
    });
    thread::spawn(move || {
        let _ = in_flight.into_iter().try_for_each(
            |(due, per_byte, bytes): (Instant, Duration, Vec<u8>)| {
                thread::sleep(
                    due.saturating_duration_since(Instant::now()) + per_byte * bytes.len() as u32,
                );
                to.write_all(&bytes)
            },
        );
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}
