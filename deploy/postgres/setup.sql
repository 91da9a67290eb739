-- Prepares PostgreSQL for the archive: docs/reference/archive.md
-- Run it once by psql 15 or later, with the two passwords in the environment. It needs a role with
-- CREATEROLE and CREATEDB, such as a superuser or the administrator of a managed database.
\set ON_ERROR_STOP on
\getenv writer HEARTPROBE_WRITER_PASSWORD
\getenv reader HEARTPROBE_READER_PASSWORD

-- For the monitors, which create the tables and views themselves.
CREATE ROLE heartprobe LOGIN PASSWORD :'writer';
-- Only members of a role can create something for it.
GRANT heartprobe TO CURRENT_USER;
CREATE DATABASE heartprobe OWNER heartprobe ENCODING 'UTF8' TEMPLATE template0;

-- For people and Grafana: it can read the views, including those of later versions, and nothing else.
CREATE ROLE heartprobe_reader LOGIN PASSWORD :'reader';
\connect heartprobe
SET ROLE heartprobe;
CREATE SCHEMA heartprobe;
GRANT USAGE ON SCHEMA heartprobe TO heartprobe_reader;
ALTER DEFAULT PRIVILEGES IN SCHEMA heartprobe GRANT SELECT ON TABLES TO heartprobe_reader;
