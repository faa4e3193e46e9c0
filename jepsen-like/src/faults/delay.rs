//! A TCP proxy that adds latency and limits bandwidth. Unlike `tc netem`, it needs neither root nor a kernel module.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use crate::failure::Result;

/// The delay of a link, in each direction and for each connection.
#[derive(Clone, Copy, Default)]
pub struct Delay {
    /// The time that every byte travels.
    pub latency: Duration,
    /// The time that sending one byte takes.
    pub per_byte: Duration,
}

/// Forwards connections at `from` to `to`, until the process exits.
pub fn delay_connections(from: SocketAddr, to: SocketAddr, delay: Delay) -> Result<()> {
    let listener = TcpListener::bind(from)?;
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // If the server is down, the client's connection is closed.
            let _ = TcpStream::connect(to).and_then(|server| {
                forward(client.try_clone()?, server.try_clone()?, delay)?;
                forward(server, client, delay)
            });
        }
    });
    Ok(())
}

fn forward(mut from: TcpStream, mut to: TcpStream, delay: Delay) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (queue, in_flight) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 4_096];
        while let Ok(count @ 1..) = from.read(&mut buffer)
            && queue.send((Instant::now() + delay.latency, buffer[..count].to_vec())).is_ok()
        {
        }
    });
    thread::spawn(move || {
        let _ = in_flight.into_iter().try_for_each(|(due, bytes): (Instant, Vec<u8>)| {
            thread::sleep(
                due.saturating_duration_since(Instant::now()) + delay.per_byte * bytes.len() as u32,
            );
            to.write_all(&bytes)
        });
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}
