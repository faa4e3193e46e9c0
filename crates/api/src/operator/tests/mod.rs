mod accept_time;
mod backup;
mod diagnose;
mod membership;
mod seal;
mod status;
