-- Prepares PostgreSQL for the archive: docs/archive.md
-- Run it once by psql 15 or later as a superuser, with the two passwords in the environment.
\set ON_ERROR_STOP on
\getenv writer HEARTPROBE_WRITER_PASSWORD
\getenv reader HEARTPROBE_READER_PASSWORD

-- For the monitors, which create the tables and views themselves.
CREATE ROLE heartprobe LOGIN PASSWORD :'writer';
CREATE DATABASE heartprobe OWNER heartprobe ENCODING 'UTF8' TEMPLATE template0;

-- For people and Grafana: it can read the views, including those of later versions, and nothing else.
CREATE ROLE heartprobe_reader LOGIN PASSWORD :'reader';
\connect heartprobe
CREATE SCHEMA heartprobe AUTHORIZATION heartprobe;
GRANT USAGE ON SCHEMA heartprobe TO heartprobe_reader;
ALTER DEFAULT PRIVILEGES FOR ROLE heartprobe IN SCHEMA heartprobe GRANT SELECT ON TABLES TO heartprobe_reader;
