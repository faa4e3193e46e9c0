mod accept_time;
mod backup;
mod deadlines;
mod diagnose;
mod membership;
mod seal;
mod status;
